//go:build unix

package postgres

import (
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/testutil/pg"
	"github.com/vatwork/vatwork/saved"
)

// A wire leads to the shared server, and can be cut. The server notices only when it answers.
type wire struct {
	*pg.Proxy
	folder string
	passed chan struct{} // gets a value for each write
}

func newWire(t *testing.T) *wire {
	t.Helper()
	connect(t)
	w := &wire{Proxy: pg.NewProxy(t, running), passed: make(chan struct{}, 1000)}
	w.folder = w.Folder
	w.Handle(func(r *pg.Request) {
		if r.IsWrite() {
			w.passed <- struct{}{}
		}
	})
	return w
}

func (w *wire) cut() { w.Cut(false) }

// TestLateWrite cuts a connection before the server has run a write. The server then runs that write after later ones, and it changes
// nothing. The holder stays.
func TestLateWrite(t *testing.T) {
	w := newWire(t)
	pool := openPool(t, pg.AddressIn(w.folder))
	pool.SetMaxIdleConns(1)
	host := hold(t, New(pool, Options{Store: t.Name(), Takeover: time.Hour}), "a")
	var backend int
	if err := pool.QueryRowContext(t.Context(), `SELECT pg_backend_pid()`).Scan(&backend); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(backend, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	goOn := sync.OnceFunc(func() { _ = syscall.Kill(backend, syscall.SIGCONT) })
	defer goOn()
	early := make(chan error, 1)
	go func() { early <- host.Set(t.Context(), saved.Entry{Key: "x", Value: []byte("early")}) }()
	<-w.passed
	w.cut()
	if err := <-early; err != nil {
		t.Errorf("Set() after its connection was cut = %v, want another attempt", err)
	}
	if err := host.Set(t.Context(), saved.Entry{Key: "x", Value: []byte("late")}); err != nil {
		t.Fatal(err)
	}
	goOn()
	for isRunning := true; isRunning; {
		if err := pool.QueryRowContext(t.Context(), `SELECT count(*) > 0 FROM pg_stat_activity WHERE pid = $1`, backend).Scan(&isRunning); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := host.Get(t.Context(), "x"); err != nil || string(got) != "late" {
		t.Errorf("Get() = %q, %v, want what was written last", got, err)
	}
}
