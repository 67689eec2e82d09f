package cluster

import (
	"context"

	"github.com/vatwork/vatwork/transport"
)

// maxEvents bounds the queue for the callbacks. If it is full, memberlist waits. Events are never dropped,
// because without the event for a failure, a session with a dead peer would go on.
const maxEvents = 256

// event is a new state of a vat, with the reason that the callback gets.
type event struct {
	id        transport.VatID
	state     State
	reason    string
	isRestart bool // the vat has restarted: the next event says that it is Alive

	reached chan struct{} // set by CatchUp, and closed instead of a callback
}

// post queues an event for the callbacks, unless the node closes. The caller must hold order.
func (n *Node) post(e event) {
	select {
	case n.events <- e:
	case <-n.closing:
	}
}

// CatchUp waits for the callbacks of all changes that Members already shows. It returns early if ctx ends or the node closes. A callback must
// not call it.
func (n *Node) CatchUp(ctx context.Context) {
	select {
	case n.order <- struct{}{}: // The events of those changes are in the queue.
		n.order.Unlock()
	case <-ctx.Done():
		return
	}
	reached := make(chan struct{})
	select {
	case n.events <- event{reached: reached}:
	case <-ctx.Done():
	case <-n.closing:
	}
	select {
	case <-reached:
	case <-ctx.Done():
	case <-n.closing:
	}
}

// dispatch calls the callbacks until the node closes.
func (n *Node) dispatch() {
	for {
		select {
		case <-n.closing:
			return
		case e := <-n.events:
			n.deliver(e)
		}
	}
}

func (n *Node) deliver(e event) {
	// dispatch may have taken the event although the node closes, if both were ready.
	select {
	case <-n.closing:
		return
	default:
	}
	if e.reached != nil {
		close(e.reached)
		return
	}
	because := func(f func(transport.VatID, string)) {
		if f != nil {
			f(e.id, e.reason)
		}
	}
	switch {
	case e.isRestart && n.cfg.OnRestarted != nil:
		n.cfg.OnRestarted(e.id, e.reason)
	case e.state == Alive && n.cfg.OnJoin != nil:
		n.cfg.OnJoin(e.id)
	case e.state == Left && n.cfg.OnLeave != nil:
		n.cfg.OnLeave(e.id)
	case e.state == Failed:
		because(n.cfg.OnFailed)
	case e.state == Expelled:
		because(n.cfg.OnExpelled)
	}
}
