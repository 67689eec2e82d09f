package node

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"net/http/cookiejar"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/hello/greeting"
	"github.com/vatwork/vatwork/vat"
)

func withPage(c *vatwork.Config) { c.HTTP = "127.0.0.1:0" }

// The page shows the node, and sends its changes as server-sent events.
func TestPage(t *testing.T) {
	n, _ := start(t, configure(t, "alice", withPage))
	text := pageAt(t, n, "/")
	for _, want := range []string{"<h1>", "alice", "1 member<"} {
		if !strings.Contains(text, want) {
			t.Errorf("the page has no %q:\n%s", want, text)
		}
	}
	const name = `x"><script>alert(1)</script>`
	g, err := vat.Spawn[greeting.Greeter](n.Vat(), greeting.Greeter_Methods, func() greeting.Greeter_Server { return panicking{} }, vat.Named("boom"))
	if err != nil {
		t.Fatal(err)
	}
	defer g.Release()

	defer http.DefaultClient.CloseIdleConnections()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, webURLs(n)[0]+"/vat", nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Accept", "text/event-stream")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	lines := bufio.NewScanner(response.Body)
	lines.Buffer(nil, 1<<20)
	isCalled := false
	for lines.Scan() {
		if !isCalled { // The page measures calls from the first event on.
			isCalled = true
			answer, release := g.Greet(t.Context(), func(p greeting.Greeter_greet_Params) error { return p.SetName(name) })
			if _, err := answer.Struct(); err == nil {
				t.Error("Greet() = nil, want the text of the panic")
			}
			release()
		}
		if strings.Contains(lines.Text(), "<script>alert") {
			t.Fatalf("the page has a script of a caller: %s", lines.Text())
		}
		if strings.Contains(lines.Text(), "&lt;script&gt;alert(1)") {
			return
		}
	}
	t.Errorf("the page does not show the panic: %v", lines.Err())
}

type panicking struct{}

func (panicking) Greet(_ context.Context, call greeting.Greeter_greet) error {
	name, err := call.Args().Name()
	if err != nil {
		return err
	}
	panic("cannot greet " + name)
}

func TestPageRefusesOtherSites(t *testing.T) {
	n, _ := start(t, configure(t, "alice", withPage))
	defer http.DefaultClient.CloseIdleConnections()
	for _, tt := range []struct {
		name, method, host, origin string
		want                       int
	}{
		{"an address", http.MethodGet, "", "", http.StatusOK},
		{"localhost", http.MethodGet, "localhost:80", "", http.StatusOK},
		{"a name of a site", http.MethodGet, "evil.example", "", http.StatusMisdirectedRequest},
		{"a form of a site", http.MethodPost, "", "http://evil.example", http.StatusForbidden},
	} {
		t.Run(tt.name, func(t *testing.T) {
			request, err := http.NewRequestWithContext(t.Context(), tt.method, webURLs(n)[0]+"/", nil)
			if err != nil {
				t.Fatal(err)
			}
			if tt.host != "" {
				request.Host = tt.host
			}
			if tt.origin != "" {
				request.Header.Set("Origin", tt.origin)
			}
			response, err := http.DefaultClient.Do(request)
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()
			if text, err := io.ReadAll(response.Body); response.StatusCode != tt.want || err != nil {
				t.Errorf("%s = %d, want %d: %s %v", tt.method, response.StatusCode, tt.want, text, err)
			}
		})
	}
}

// Without the token, visitors see only a form that asks for it.
func TestPageToken(t *testing.T) {
	const token = "correct horse battery"
	file := filepath.Join(t.TempDir(), "token")
	writeFile(t, file, token+"\n")
	n, _ := start(t, configure(t, "alice", withPage, func(c *vatwork.Config) { c.HTTPToken = file }))
	url := webURLs(n)[0]
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	client := &http.Client{Jar: jar}
	defer client.CloseIdleConnections()
	for _, tt := range []struct {
		name string
		do   func() (*http.Response, error)
		want int
	}{
		{"nothing", func() (*http.Response, error) { return client.Get(url + "/vat") }, http.StatusUnauthorized},
		{"a wrong token", func() (*http.Response, error) {
			return client.PostForm(url+"/enter", map[string][]string{"token": {"wrong"}})
		}, http.StatusForbidden},
		{"still nothing", func() (*http.Response, error) { return client.Get(url + "/") }, http.StatusUnauthorized},
		{"the token", func() (*http.Response, error) {
			return client.PostForm(url+"/enter", map[string][]string{"token": {token}})
		}, http.StatusOK},
		{"its cookie", func() (*http.Response, error) { return client.Get(url + "/vat") }, http.StatusOK},
	} {
		t.Run(tt.name, func(t *testing.T) {
			response, err := tt.do()
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()
			text, err := io.ReadAll(response.Body)
			if response.StatusCode != tt.want || err != nil || tt.want != http.StatusOK && strings.Contains(string(text), "alice") {
				t.Errorf("the page answers %s, %v, want %d:\n%s", response.Status, err, tt.want, text)
			}
		})
	}
	beyond := configure(t, "alice", func(c *vatwork.Config) { c.HTTP = "0.0.0.0:0" })
	if err := beyond.Validate(); err == nil || !strings.Contains(err.Error(), "Config.HTTPToken") {
		t.Errorf("Validate() = %v, want that a page beyond loopback needs a token", err)
	}
}

// TestPageShowsClientName checks that a client's own name appears beside its ID, and can't add markup.
func TestPageShowsClientName(t *testing.T) {
	n, _ := start(t, configure(t, "alice", withPage, func(c *vatwork.Config) { c.Open = true }))
	address := string(n.Vat().ID()) + "@" + n.Vat().Addrs()[0]
	client, err := vatwork.Dial(t.Context(), vatwork.ClientConfig{Name: "<i>builder", Nodes: []string{address}})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if text, want := pageAt(t, n, "/"), client.Vat().ID().Short()+" “<bdi>&lt;i&gt;builder</bdi>”"; !strings.Contains(text, want) {
		t.Errorf("the page has no %q:\n%s", want, text)
	}
}
