package peers

import (
	"time"

	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// This file has the clock for the session's silence.go, which says what follows if a peer is quiet or silent.
//
// A peer is quiet if it hasn't answered for Limits.Probe. It is silent if handoffs or the results of forwarded calls have waited for
// half of Limits.Dial without an answer. A dial takes three round trips, so an idle link that can be dialed isn't silent.
//
// The wait is counted in ticks, so that a pause of this process doesn't count against the peer. A busy link counts as an answer,
// because the real one is behind a backlog, and results that are repeated through a forwarder would only add to that. And a client keeps
// waiting for a paused node, which the introducer can't reach either. The lack of heartbeats ends that wait.
const ticksPerDial, ticksToSilence = 10, 5

// A watch measures how long a peer hasn't answered.
type watch struct {
	answeredAt time.Time   // when it has last answered or connected
	ticks      int         // since then, counting only whole ticks in which something has waited
	timer      *time.Timer // ends the current tick; nil while nothing waits
	isLogged   bool        // the current silence was logged
}

// A linkGauge is a connection that can tell what it has done since it was last asked. TCP on Linux can.
type linkGauge interface {
	SampleLink() (isBusy, isPeerPaused bool)
}

func (p *peer) sampleLink() (isBusy, isPeerPaused bool) {
	if p.conn == nil || p.conn.gauge == nil {
		return false, false
	}
	return p.conn.gauge.SampleLink()
}

// IsQuiet implements session.Config.IsQuiet.
func IsQuiet(s *session.Session) bool {
	p := peerOf(s)
	return p != nil && time.Since(p.watch.answeredAt) > p.all.limits.Probe
}

// answered notes that the link works in both directions.
func (w *watch) answered() { w.answeredAt, w.ticks, w.isLogged = time.Now(), 0, false }

func (w *watch) stop() {
	if w.timer != nil {
		w.timer.Stop()
	}
}

// afterTick calls f in a turn after one tick.
func (p *peer) afterTick(f func()) {
	p.watch.timer = time.AfterFunc(p.all.limits.Dial/ticksPerDial, func() {
		p.do(func() {
			defer p.all.afterTurn()
			p.watch.timer = nil
			f()
		})
	})
}

// watchSilence starts a tick if something may wait for the peer. Once the peer was probed, its answer is awaited, too.
func (p *peer) watchSilence() {
	if p.watch.timer == nil && p.session.IsOpen() && (p.session.MayAwaitPeer() || p.watch.ticks > 0 && !p.session.IsSilent()) {
		since := p.watch.answeredAt
		p.sampleLink() // The next sample covers only this tick.
		p.afterTick(func() { p.endTick(since) })
	}
}

// endTick ends a tick. since is what answeredAt was at its beginning.
func (p *peer) endTick(since time.Time) {
	isBusy, isPeerPaused := p.sampleLink()
	switch w := &p.watch; {
	case !p.session.IsOpen():
	case isBusy: // This comes first, because the Returns of the calls in a backlog don't answer the probe.
		w.answered()
		p.session.NoteWorkingLink()
		p.all.cfg.Core.AdvanceHandoffs()
	case !w.answeredAt.Equal(since):
	case w.ticks == 0 && !(p.session.AwaitsPeer() && p.session.Probe()):
		return
	case w.ticks > 0 && isPeerPaused:
	case w.ticks+1 < ticksToSilence:
		w.ticks++
	default:
		err := rpc.Disconnect("%s has not answered within %v: half of Limits.Dial", p.name(), p.all.limits.Dial/2)
		p.logSilence(err)
		p.session.SetSilent(err)
	}
	p.watchSilence()
}

// expectSilence lets handoffs wait only one tick for the dial if the peer has timed out before. The dial continues.
func (p *peer) expectSilence() {
	u := p.all.unreached[p.id]
	if u.cause != causeTimeout && u.cause != causeLoggedTimeout {
		return
	}
	p.watch.isLogged = u.cause == causeLoggedTimeout
	p.afterTick(func() {
		if p.hello.ID == "" && p.isConnecting() {
			p.session.SetSilent(u.err)
		}
		p.watchSilence()
	})
}

// logSilence warns once that handoffs avoid the peer.
func (p *peer) logSilence(err error) {
	if p.watch.isLogged || p.all.ctx.Err() != nil {
		return
	}
	p.watch.isLogged = true
	if p.session.IsListeningClient() {
		p.all.noteWarning(p.session) // The dials that follow would blame its port.
	}
	p.all.repeats.Warn("a peer doesn't answer, so handoffs to it are proxied until it does", "peer", p.name(), "err", err)
}
