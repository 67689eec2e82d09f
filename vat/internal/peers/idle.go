package peers

import (
	"sync/atomic"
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
		idle := new(idleTimer)
		idle.peer.Store(p)
		idle.timer, p.idle = time.AfterFunc(p.all.limits.Idle, idle.expire), idle
	}
}

// An idleTimer forgets its peer when it is stopped. Go can keep a stopped timer until it is due, and the peer has a connection's buffers.
type idleTimer struct {
	timer *time.Timer
	peer  atomic.Pointer[peer]
}

func (t *idleTimer) expire() {
	if p := t.peer.Load(); p != nil {
		p.do(func() {
			if p.idle == t { // Otherwise the timer was stopped too late.
				p.endIdle()
			}
		})
	}
}

func (p *peer) stopIdle() {
	if p.idle != nil {
		p.idle.timer.Stop()
		p.idle.peer.Store(nil)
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
