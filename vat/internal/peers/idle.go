package peers

import (
	"time"

	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// updateIdle starts or stops the timer that ends an idle session. It is called whenever the session may have
// become idle, or is used again.
func (p *peer) updateIdle() {
	switch {
	case !p.session.IsUnused(), p.session.HasPermits():
		p.stopIdle()
		return
	case p.conn == nil || p.session.Err() != nil:
		return
	case p.role == roleServer && p.session.IsIdle():
		p.session.End(rpc.Disconnect("nothing of %s is used any more", p.name()))
		return
	}
	if p.session.IsIdle() { // Otherwise the peer may not have read the finished questions.
		p.unread = unread{isComplete: true}
	}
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
	if !p.session.IsUnused() || p.session.HasPermits() {
		return
	}
	p.all.cfg.Core.Exceed("Idle")
	if p.hello.Features.Has(transport.FeatureHandoff) {
		p.session.Abort(rpc.Disconnect(vatnet.AbortIdle))
		return
	}
	p.session.End(rpc.Disconnect(vatnet.AbortIdle)) // a peer of level 1 would take an Abort for a fault
}
