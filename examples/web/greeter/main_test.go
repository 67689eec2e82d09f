package main

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/vatwork/vatwork/internal/testutil/browser"
	_ "github.com/vatwork/vatwork/internal/testutil/lightactors"
	"github.com/vatwork/vatwork/nodetest"
)

// TestGreeterInBrowser opens the page that docs/web.md begins with.
func TestGreeterInBrowser(t *testing.T) {
	w := browser.Open(t)
	mux := http.NewServeMux()
	if err := serve(mux, nodetest.New(t).Start("greeter")); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(mux)
	defer server.Close()
	defer w.Close()
	w.Do(chromedp.Navigate(server.URL))
	w.WaitFor("Hello, world!")
}
