package api

import (
	"bytes"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
	"github.com/vatwork/vatwork/vat/kernel"
)

// warnings keeps what a vat logs as a warning or an error.
type warnings struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (w *warnings) Write(b []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.text.Write(b)
}

func (w *warnings) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

func (w *warnings) wantNone(t *testing.T) {
	t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.text.Len() > 0 {
		t.Fatalf("the vat warns of\n%s", w.text.String())
	}
}

// TestCloseWarnsOfNothing closes vats while their own code still connects to others.
func TestCloseWarnsOfNothing(t *testing.T) {
	for range 50 {
		memory, log := transport.NewMemory(), &warnings{}
		network, err := memory.Vat("alice", transport.Config{Name: "alice"})
		if err != nil {
			t.Fatal(err)
		}
		alice, err := vat.New(vat.Config{Network: network, Directory: memory, Logger: log.logger()})
		if err != nil {
			t.Fatal(err)
		}
		var callers sync.WaitGroup
		busy, closed := make(chan struct{}, 4), make(chan struct{})
		for i := range cap(busy) {
			callers.Go(func() {
				for n := 0; ; n++ {
					select {
					case <-closed:
						return
					case busy <- struct{}{}:
					default:
					}
					p := testapi.Probe(alice.Bootstrap(t.Context(), transport.VatID(fmt.Sprintf("plain:%d-%d", i, n))))
					_ = note(t.Context(), p, 1) // There is no such vat.
					p.Release()
				}
			})
		}
		for range cap(busy) {
			<-busy
		}
		if err := kernel.Of(alice).Abort(); err != nil {
			t.Error(err)
		}
		close(closed)
		callers.Wait()
		log.wantNone(t)
	}
}

// TestShutdownWarnsOfNothing connects to a vat that is shutting down, as happens in each restart under load.
func TestShutdownWarnsOfNothing(t *testing.T) {
	log := &warnings{}
	inWorld(t, func(w *world) {
		bob := w.start("bob", func(cfg *vat.Config, _ *transport.Config) { cfg.Logger = log.logger() })
		call, release := w.start("alice").connected("bob").Wait(w.Context(), nil)
		defer release()
		synctest.Wait()
		done := bob.shutDown(w.Context())
		wantPending(w, done)
		w.wantError("Note() by a new peer", note(w.Context(), w.start("carol").reach("bob"), 1), exc.Disconnected, "shutting down")
		bob.object.goOn <- struct{}{}
		if _, err := call.Struct(); err != nil {
			w.Error(err)
		}
		if err := receive(w, "result of Shutdown()", done); err != nil {
			w.Error(err)
		}
	})
	log.wantNone(t)
}
