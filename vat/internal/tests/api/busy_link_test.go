package api

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

// A linkState holds the values that a fake connection returns from SampleLink.
type linkState struct{ isBusy, isPeerPaused atomic.Bool }

type gauged struct {
	transport.Conn
	*linkState
}

func (c gauged) SampleLink() (isBusy, isPeerPaused bool) {
	return c.isBusy.Load(), c.isPeerPaused.Load()
}

// A gaugedWorld is a three-vat setup in which the test controls what SampleLink reports on Alice's connections.
type gaugedWorld struct {
	*world
	linkState
}

func inGaugedWorld(t *testing.T, test func(*gaugedWorld)) {
	inWorld(t, func(plain *world) {
		w := &gaugedWorld{world: plain}
		w.start("alice", func(_ *vat.Config, cfg *transport.Config) {
			cfg.Wrap = func(c transport.Conn) transport.Conn { return gauged{c, &w.linkState} }
		}).connected("carol")
		w.at("bob").object.keep(w.at("bob").connected("carol").AddRef())
		test(w)
	}, "bob", "carol")
}

// A handedCall is Alice's first call on a reference that Bob has handed to her.
type handedCall struct {
	w      *gaugedWorld
	before uint64 // calls that she had sent to Carol
	done   chan error
}

func (w *gaugedWorld) sentToCarol() uint64 {
	for _, s := range w.at("alice").Sessions() {
		if s.Peer == id("carol") {
			return uint64(s.Sent)
		}
	}
	return 0
}

func (w *gaugedWorld) startHandedCall() handedCall {
	kept, release := w.at("alice").reach("bob").Kept(w.Context(), nil)
	results, err := kept.Struct()
	if err != nil {
		w.Fatal(err)
	}
	c := handedCall{w, w.sentToCarol(), make(chan error, 1)}
	go func() {
		defer release()
		c.done <- note(w.Context(), results.Probe(), 1)
	}()
	return c
}

// want checks the call's route while Alice's messages to Carol are held.
func (c handedCall) want(isSent, isVined bool) {
	c.w.Helper()
	synctest.Wait()
	if sent, vined := c.w.sentToCarol() > c.before, len(c.done) > 0; sent != isSent || vined != isVined {
		c.w.Errorf("the call was sent to the host: %v, and has taken the vine: %v", sent, vined)
	}
}

// finish delivers the held messages, and waits for the calls.
func (w *gaugedWorld) finish(calls ...handedCall) {
	w.link("alice", "carol").Free()
	for _, c := range calls {
		if err := <-c.done; err != nil {
			w.Error(err)
		}
	}
}

// TestWorkingLinkIsNotSilent delays the messages to a handoff's host for 12 seconds.
func TestWorkingLinkIsNotSilent(t *testing.T) {
	for name, test := range map[string]struct {
		isBusy, isPeerPaused bool
		isSent, isVined      bool // within the delay
	}{
		"cut":    {isVined: true},
		"busy":   {isBusy: true, isSent: true},
		"paused": {isPeerPaused: true},
	} {
		t.Run(name, func(t *testing.T) {
			inGaugedWorld(t, func(w *gaugedWorld) {
				w.isBusy.Store(test.isBusy)
				w.isPeerPaused.Store(test.isPeerPaused)
				time.Sleep(5 * time.Second) // Calls don't follow the Accept to a quiet host.
				w.link("alice", "carol").Hold()
				call := w.startHandedCall()
				time.Sleep(12 * time.Second)
				call.want(test.isSent, test.isVined)
				w.finish(call)
			})
		})
	}
}

// TestBacklogOfManyCalls checks that a busy link releases the calls held for an Accept, even while earlier calls keep returning.
func TestBacklogOfManyCalls(t *testing.T) {
	inGaugedWorld(t, func(w *gaugedWorld) {
		const backlog = 8
		carol := w.at("carol").object
		for range backlog {
			_, release := w.at("alice").reach("carol").Wait(w.Context(), nil)
			defer release()
			receive(w.world, "call", carol.waiting)
		}
		time.Sleep(5 * time.Second)
		w.link("alice", "carol").Hold()
		w.isBusy.Store(true)
		call := w.startHandedCall()
		for range backlog {
			time.Sleep(600 * time.Millisecond)
			carol.goOn <- struct{}{}
		}
		call.want(true, false)
		w.finish(call)
	})
}

// TestBacklogMovesAfterSilence ends an outage while an Accept is still behind a backlog. New handoffs then go to the host again.
func TestBacklogMovesAfterSilence(t *testing.T) {
	inGaugedWorld(t, func(w *gaugedWorld) {
		w.link("alice", "carol").Hold()
		first := w.startHandedCall() // Carol has just answered, so it follows its Accept.
		time.Sleep(8 * time.Second)
		w.isBusy.Store(true)
		time.Sleep(2 * time.Second)
		second := w.startHandedCall()
		second.want(true, false)
		w.finish(first, second)
	})
}
