package cluster

import (
	"context"
	"time"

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

// update calls change with mu held, and then queues the events that it returns.
func (n *Node) update(change func(now time.Time) []event) {
	n.order.Lock()
	defer n.order.Unlock()
	n.mu.Lock()
	events := change(time.Now())
	n.notifyLocked()
	n.mu.Unlock()
	for _, e := range events {
		n.post(e)
	}
}

// post queues an event for the callbacks, unless the node closes. The caller must hold order.
func (n *Node) post(e event) {
	select {
	case n.events <- e:
	case <-n.closing.Done():
	}
}

// CatchUp waits until callbacks have run for all changes visible in Members. It returns early if ctx is done or the
// node closes. A callback must not call it.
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
	case <-n.closing.Done():
	}
	select {
	case <-reached:
	case <-ctx.Done():
	case <-n.closing.Done():
	}
}

// dispatch calls the callbacks until the node closes.
func (n *Node) dispatch() {
	for {
		select {
		case <-n.closing.Done():
			return
		case e := <-n.events:
			n.deliver(e)
		}
	}
}

func (n *Node) deliver(e event) {
	switch cfg := n.cfg; {
	case n.closing.Err() != nil: // dispatch may have taken the event anyway, if both were ready.
	case e.reached != nil:
		close(e.reached)
	case e.isRestart && cfg.OnRestarted != nil:
		cfg.OnRestarted(e.id, e.reason)
	case e.state == Alive && cfg.OnJoin != nil:
		cfg.OnJoin(e.id)
	case e.state == Left && cfg.OnLeave != nil:
		cfg.OnLeave(e.id)
	case e.state == Failed && cfg.OnFailed != nil:
		cfg.OnFailed(e.id, e.reason)
	case e.state == Expelled && cfg.OnExpelled != nil:
		cfg.OnExpelled(e.id, e.reason)
	}
}
