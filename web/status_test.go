package web_test

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/web"
	"github.com/vatwork/vatwork/web/internal/libraryapi"
)

func postStatus(h http.Handler, body io.Reader) int {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest("POST", "/library", body))
	return w.Code
}

// TestRejectionStatus tells a denied login from one that couldn't be checked.
func TestRejectionStatus(t *testing.T) {
	node := nodetest.New(t).Start("host")
	timeout := fmt.Errorf("reading: %w", os.ErrDeadlineExceeded)
	_, badURL := url.ParseRequestURI("no path")
	for _, tt := range []struct {
		err  error
		want int
	}{
		{timeout, 503},
		{&url.Error{Op: "Get", Err: timeout}, 503},
		{errors.Join(badURL, timeout), 503},
		{&net.DNSError{IsTimeout: true}, 503},
		{&net.OpError{Op: "dial", Err: errors.New("connection refused")}, 503},
		{errors.New("the session has timed out"), 403},
		{&os.PathError{Op: "open", Err: os.ErrNotExist}, 403},
		{&net.OpError{Op: "dial", Err: &net.DNSError{IsNotFound: true}}, 403},
		{badURL, 403},
	} {
		for _, admit := range []func(*http.Request) error{nil, func(*http.Request) error { return tt.err }} {
			h := web.NewHandler(node, web.Options{Admit: admit})
			find := func(*http.Request) (libraryapi.Library, error) { return libraryapi.Library{}, tt.err }
			if err := web.PublishFor(h, "library", find, libraryapi.RegisterSchema); err != nil {
				t.Fatal(err)
			}
			if got := postStatus(h, nil); got != tt.want {
				t.Errorf("%v: got status %d, want %d", tt.err, got, tt.want)
			}
		}
	}
}

// TestUploadStatus sends batches that can't be read. Only one that is too long gets 413.
func TestUploadStatus(t *testing.T) {
	withSite(t, web.Limits{MessageBytes: 1 << 20, TotalBytes: 256 << 10}, func(t *testing.T, s *site) {
		for _, tt := range []struct {
			length int
			end    error
			want   int
		}{
			{10, io.ErrUnexpectedEOF, 400},
			{900_000, io.ErrUnexpectedEOF, 400},
			{10, os.ErrDeadlineExceeded, 408},
			{1 << 20, io.EOF, 413},
		} {
			body := io.MultiReader(strings.NewReader(quoted(tt.length)), iotest.ErrReader(tt.end))
			if got := postStatus(s.handler, body); got != tt.want {
				t.Errorf("%d bytes, then %v: got status %d, want %d", tt.length, tt.end, got, tt.want)
			}
		}
	})
}
