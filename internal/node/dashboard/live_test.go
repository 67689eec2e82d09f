package dashboard

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

// TestEventOf sends a text that tries to end the event and begin another.
func TestEventOf(t *testing.T) {
	got, want := eventOf("<p>\n  an error\r\revent: x\rdata: y\n\n</p>\n"), "data: <p>\ndata:   an error  event: x data: y\ndata: \ndata: </p>\n\n"
	if got != want {
		t.Errorf("eventOf() = %q, want %q", got, want)
	}
}

// A slowWriter is a connection with a browser. With HTTP/2, it ends when the latest write deadline passes.
type slowWriter struct {
	*httptest.ResponseRecorder
	mu       sync.Mutex // guards what follows
	text     strings.Builder
	deadline time.Time
}

func (w *slowWriter) Write(b []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.text.Write(b)
}

func (w *slowWriter) SetWriteDeadline(at time.Time) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.deadline = at
	return nil
}

// TestQuietStream shows a page that does not change for minutes, over HTTP/2 and behind a proxy.
func TestQuietStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(Config{
			Name: "alice", ID: idOf("alice"), Started: time.Now(), Logger: slog.Default(), IsServed: true, Token: testToken,
			IsOwn: func(capnp.Method) bool { return false }, Saved: func() storeapi.Admin { return storeapi.Admin{} },
		})
		memory := transport.NewMemory()
		network, err := memory.Vat("alice", transport.Config{Name: "alice"})
		if err != nil {
			t.Fatal(err)
		}
		v, err := vat.New(vat.Config{Network: network})
		if err != nil {
			t.Fatal(err)
		}
		p.Start(v, town{"alice"})
		ctx, leave := context.WithCancel(t.Context())
		w, r := &slowWriter{ResponseRecorder: httptest.NewRecorder()}, httptest.NewRequestWithContext(ctx, http.MethodGet, "http://localhost/vat", nil)
		r.Header.Set("Accept", "text/event-stream")
		var serving sync.WaitGroup
		serving.Go(func() { signedIn(p).ServeHTTP(w, r) })
		time.Sleep(5 * time.Minute)
		synctest.Wait() // the stream may write at this very moment
		w.mu.Lock()
		heartbeats, events := strings.Count(w.text.String(), "event: alive\n"), strings.Count(w.text.String(), "data: <")
		if !w.deadline.IsZero() {
			t.Errorf("the stream has a deadline at %v, while nothing is written", w.deadline)
		}
		if least := int(5*time.Minute/maxQuiet) - 2; heartbeats < least || events == 0 {
			t.Errorf("in 5 minutes the browser got %d heartbeats, want at least %d:\n%s", heartbeats, least, &w.text)
		}
		w.mu.Unlock()
		if got := w.Header().Get("X-Accel-Buffering"); got != "no" {
			t.Errorf("X-Accel-Buffering is %q, want no", got)
		}
		leave()
		serving.Wait()
		p.Close()
		if err := kernel.Of(v).Abort(); err != nil {
			t.Error(err)
		}
		time.Sleep(time.Second) // a timer of protoactor outlives the vat
	})
}
