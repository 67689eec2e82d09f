package dashboard

import (
	"encoding/hex"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/std/capnp/rpc"

	"github.com/vatwork/vatwork/internal/node/dashboard/handoffs"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/trace"
)

// An idlePage has no viewer, and gets made-up reports.
type idlePage struct {
	*Page
	t        *testing.T
	observed vat.Observer // the latest; viewers.mu guards it
	nonces   uint16
}

func withIdlePage(t *testing.T, test func(*idlePage)) {
	synctest.Test(t, func(t *testing.T) {
		network, err := transport.NewMemory().Vat("alice", transport.Config{})
		fixture.Check(t, err)
		v, err := vat.New(vat.Config{Network: network})
		fixture.Check(t, err)
		defer kernel.Of(v).Abort()
		p := &idlePage{t: t, Page: New(Config{Name: "alice", ID: idOf("alice"), Logger: slog.Default(), IsServed: true})}
		p.Start(v, town{"alice"})
		defer p.Close()
		p.observer = func(o vat.Observer) { p.observed = o }
		p.viewers.setPaused(false)
		test(p)
	})
}

// next returns a new, successful handoff.
func (p *idlePage) next() vat.HandoffEvent {
	p.nonces++
	return vat.HandoffEvent{Introducer: idOf("bob"), Host: idOf("carol"), Nonce: [16]byte{byte(p.nonces), byte(p.nonces >> 8)}, Began: time.Now(), At: time.Now()}
}

func (p *idlePage) isRecorded(e vat.HandoffEvent) bool {
	p.Handoff(e)
	return p.handoffs.Has(e.Nonce)
}

func (p *idlePage) burst() {
	for range maxReports + 1 {
		p.Handoff(p.next())
	}
}

// wantRecording checks whether the vat reports to the page, and the page records a successful handoff.
func (p *idlePage) wantRecording(want bool, when string) {
	p.t.Helper()
	synctest.Wait()
	p.viewers.mu.Lock()
	taps := p.observed.Tap != nil
	p.viewers.mu.Unlock()
	if delivers, records := kernel.Of(p.vat).OnDelivery.Load() != nil, p.isRecorded(p.next()); taps != want || delivers != want || records != want {
		p.t.Errorf("%s: tap %v, deliveries %v, ends %v; want %v for all", when, taps, delivers, records, want)
	}
}

func TestBusyNodePausesRecording(t *testing.T) {
	withIdlePage(t, func(p *idlePage) {
		for range 3 * maxReports {
			p.Handoff(p.next())
			time.Sleep(10 * time.Millisecond)
		}
		p.wantRecording(true, "with 100 handoffs a second")
		p.burst()
		p.wantRecording(false, "after a burst")

		failed, slow := p.next(), p.next()
		failed.Err, slow.Began = errors.New("no way"), slow.Began.Add(-handoffs.Slow)
		if !p.isRecorded(failed) || !p.isRecorded(slow) {
			p.t.Error("a failed or a slow handoff is missing")
		}
		time.Sleep(pauseFor)
		p.wantRecording(true, "after the pause")

		p.burst()
		p.viewers.look(viewer{view: "handoffs"})
		p.wantRecording(true, "with a viewer")
		p.burst()
		p.wantRecording(true, "after a burst with a viewer")
	})
}

// A handoff that begins just before a pause doesn't stay under way.
func TestPauseEndsRecordedHandoff(t *testing.T) {
	withIdlePage(t, func(p *idlePage) {
		p.burst()
		e := p.next()
		p.handoffs.Add(trace.Event{Out: true, At: e.Began, Line: trace.Line{
			Msg: "accept", ID: id(0), From: "plain:alice", To: "plain:carol", Introducer: "plain:bob", Nonce: hex.EncodeToString(e.Nonce[:]),
		}})
		p.Handoff(e)
		for _, d := range p.handoffs.All() {
			if d.Handoffs[0].Outcome != handoffs.Done {
				p.t.Errorf("a handoff is %s", d.Handoffs[0].Outcome)
			}
		}
	})
}

// A node that resolves many promises still records its lone handoffs.
func TestOtherPromisesCauseNoPause(t *testing.T) {
	withIdlePage(t, func(p *idlePage) {
		_, segment := capnp.NewSingleSegmentMessage(nil)
		m, err := rpc.NewRootMessage(segment)
		fixture.Check(p.t, err)
		resolve, err := m.NewResolve()
		fixture.Check(p.t, err)
		to, err := resolve.NewCap()
		fixture.Check(p.t, err)
		to.SetSenderHosted(1)
		for range 2 * maxReports {
			p.recordRare(vat.TapEvent{Message: m, At: time.Now()})
		}
		p.wantRecording(true, "after many promises")
	})
}
