package peers

import (
	"errors"
	"time"

	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// Suspect ends the session with a peer for the given reason, unless the peer shows within
// Limits.Probe that it lives. It does not wait for that.
func (ps *Peers) Suspect(id rpc.VatID, reason string) {
	ps.loop.Do(turns.Func(func() {
		if p := ps.find(id); p != nil {
			p.suspect(reason)
		}
	}))
}

// A probe waits for a sign of life of a peer that somebody suspects: any message counts.
type probe struct {
	reason   string
	messages uint64 // how many messages had arrived when the probe began
	bytes    uint64 // how many bytes had arrived by then
	next     string // the reason for another probe, or ""
}

func (p *peer) suspect(reason string) {
	switch {
	case p.conn == nil:
		return
	case p.probe != nil:
		p.probe.next = reason // The peer may have answered before this report.
		return
	}
	p.probe = &probe{reason: reason, messages: p.received, bytes: p.conn.actor.Received()}
	p.session.Bootstrap().Release() // every vat answers it
	p.awaitProbe(probeTicks)
}

// Limits.Probe is counted in ticks, so that a pause of this process doesn't count against the peer.
const probeTicks = 4

func (p *peer) awaitProbe(ticks int) {
	if ticks == 0 {
		p.endProbe()
		return
	}
	time.AfterFunc(p.all.limits.Probe/probeTicks, func() { p.do(func() { p.awaitProbe(ticks - 1) }) })
}

// endProbe ends the session if nothing has come from the peer since the probe began. If part of a message has come, the
// answer may follow it, and endProbe probes the peer again.
func (p *peer) endProbe() {
	ended := p.probe
	p.probe = nil
	switch isSilent := p.received == ended.messages && p.conn != nil; {
	case isSilent && p.conn.actor.Received() != ended.bytes:
		p.suspect(ended.reason)
	case isSilent:
		p.all.cfg.Core.Exceed("Probe")
		p.session.Abort(rpc.Disconnect("%s has given no sign of life within %v: Limits.Probe; %v",
			p.name(), p.all.limits.Probe, errcode.Private(errors.New(ended.reason)))) // A cluster's reasons have addresses.
	case ended.next != "":
		p.suspect(ended.next)
	}
}
