package api

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

// A gauged connection reports what TCP does on a thin link, or for a paused peer.
type gauged struct {
	transport.Conn
	isBusy, isPeerPaused bool
}

func (c gauged) SampleLink() (isBusy, isPeerPaused bool) { return c.isBusy, c.isPeerPaused }

// TestWorkingLinkIsNotSilent delays the messages to a handoff's host for 12 seconds.
func TestWorkingLinkIsNotSilent(t *testing.T) {
	for name, test := range map[string]struct {
		gauge           gauged
		isSent, isVined bool // within the delay
	}{
		"cut":    {isVined: true},
		"busy":   {gauge: gauged{isBusy: true}, isSent: true},
		"paused": {gauge: gauged{isPeerPaused: true}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				alice := w.start("alice", func(_ *vat.Config, cfg *transport.Config) {
					cfg.Wrap = func(c transport.Conn) transport.Conn { return gauged{c, test.gauge.isBusy, test.gauge.isPeerPaused} }
				})
				alice.connected("carol")
				w.at("bob").object.keep(w.at("bob").connected("carol").AddRef())
				time.Sleep(5 * time.Second) // Calls don't follow the Accept to a quiet host.
				sent := func() (calls uint64) {
					for _, s := range alice.Sessions() {
						if s.Peer == id("carol") {
							calls = uint64(s.Sent)
						}
					}
					return calls
				}

				w.link("alice", "carol").Hold()
				kept, release := alice.reach("bob").Kept(w.Context(), nil)
				defer release()
				results, err := kept.Struct()
				if err != nil {
					w.Fatal(err)
				}
				before, done := sent(), make(chan error, 1)
				go func() { done <- note(w.Context(), results.Probe(), 1) }()
				time.Sleep(12 * time.Second)
				synctest.Wait()
				if isSent, isVined := sent() > before, len(done) > 0; isSent != test.isSent || isVined != test.isVined {
					w.Errorf("the call was sent to the host: %v, and has taken the vine: %v", isSent, isVined)
				}
				w.link("alice", "carol").Free()
				if err := <-done; err != nil {
					w.Error(err)
				}
			}, "bob", "carol")
		})
	}
}
