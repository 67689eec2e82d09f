package api

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

// A gauged connection reports a moving backlog while isBusy is set, as TCP does on a thin link.
type gauged struct {
	transport.Conn
	isBusy *atomic.Bool
}

func (c gauged) TakeBusy() bool { return c.isBusy.Load() }

// TestBusyLinkIsNotSilent lets a handoff wait behind a backlog. It takes the vine only when that has stopped moving.
func TestBusyLinkIsNotSilent(t *testing.T) {
	inWorld(t, func(w *world) {
		var isBusy atomic.Bool
		alice := w.start("alice", func(_ *vat.Config, cfg *transport.Config) {
			cfg.Wrap = func(c transport.Conn) transport.Conn { return gauged{c, &isBusy} }
		})
		alice.connected("carol")
		w.at("bob").object.keep(w.at("bob").connected("carol").AddRef())
		time.Sleep(5 * time.Second) // Calls don't follow the Accept to a quiet host.

		const backlog = 12 * time.Second
		isBusy.Store(true)
		time.AfterFunc(backlog, func() { isBusy.Store(false) })
		w.link("alice", "carol").Hold()
		defer w.link("alice", "carol").Free()
		began := time.Now()
		kept, release := alice.reach("bob").Kept(w.Context(), nil)
		defer release()
		results, err := kept.Struct()
		if err == nil {
			err = note(w.Context(), results.Probe(), 1)
		}
		if took := time.Since(began); err != nil || took < backlog || took > backlog+5*time.Second {
			w.Errorf("Note() = %v after %v, and the backlog has moved for %v", err, took, backlog)
		}
	}, "bob", "carol")
}
