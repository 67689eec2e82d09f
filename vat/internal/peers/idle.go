package peers

import (
	"time"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/transport/vatnet"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// noteUse starts or stops the timer that ends an idle session. It is called whenever a session may have
// become idle, or is used again.
func (p *peer) noteUse() {
	switch {
	case !p.session.IsUnused():
		p.stopIdle()
		return
	case p.conn == nil || p.session.Err() != nil:
		return
	case p.role == roleServer && p.session.IsIdle():
		p.session.End(rpc.Disconnect("nothing of %s is used any more", p.name()))
		return
	}
	p.unread = unread{isComplete: true}
	if p.idle == nil {
		var timer *time.Timer
		timer = time.AfterFunc(p.all.limits.Idle, func() {
			p.do(func() {
				if p.idle == timer { // Otherwise the timer was stopped too late.
					p.endIdle()
				}
			})
		})
		p.idle = timer
	}
}

func (p *peer) stopIdle() {
	if p.idle != nil {
		p.idle.Stop()
		p.idle = nil
	}
}

// endIdle ends a session that was not used for Limits.Idle. Later calls of local code make a new
// session. If the peer has sent messages meanwhile, it sends them again in a new session.
func (p *peer) endIdle() {
	if !p.session.IsUnused() {
		return
	}
	p.all.cfg.Core.Exceed("Idle")
	if p.hello.Features.Has(transport.FeatureHandoff) {
		p.session.Abort(rpc.Disconnect(vatnet.AbortIdle))
		return
	}
	p.session.End(rpc.Disconnect(vatnet.AbortIdle)) // a peer of level 1 would take an Abort for a fault
}

// Suspect ends the session with a peer for the given reason, unless the peer shows within
// Limits.Probe that it lives. It does not wait for that.
func (ps *Peers) Suspect(id rpc.VatID, reason string) {
	ps.loop.Do(turns.Func(func() {
		if p := ps.at(id); p != nil {
			p.suspect(reason)
		}
	}))
}

// A probe waits for a sign of life of a peer that somebody suspects: any message counts.
type probe struct {
	reason   string
	messages uint64 // how many had come from the peer before
	bytes    uint64 // the same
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
	time.AfterFunc(p.all.limits.Probe, func() { p.do(p.endProbe) })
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
		p.session.Abort(rpc.Disconnect("%s, and %s has given no sign of life within %v: Limits.Probe",
			ended.reason, p.name(), p.all.limits.Probe))
	case ended.next != "":
		p.suspect(ended.next)
	}
}
