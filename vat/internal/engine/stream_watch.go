package engine

import (
	"context"

	"github.com/vatwork/vatwork/vat/internal/driver"
)

// A streamWatch keeps the context of a stream watched between its items, until that ends or the reference is released. Otherwise
// each item of a paced stream would start and stop a watch. It belongs to the loop.
type streamWatch struct {
	watched driver.Watched
	done    <-chan struct{} // of the context for which an item has last started a watch
}

var (
	_ driver.Waiter = (*streamWatch)(nil)
	_ driver.Waiter = (*parcel)(nil)
)

func (w *streamWatch) Watched() *driver.Watched { return &w.watched }
func (*streamWatch) GiveUp()                    {}
func (*streamWatch) Ask()                       {}

// watch gives up item, which is p or its call, when ctx ends.
func (p *parcel) watch(ctx context.Context, done <-chan struct{}, item driver.Waiter) {
	e, w := p.e, &p.to.outbox.Load().watch
	start := e.Watch(ctx, done, item)
	if start == nil {
		return
	}
	e.After(start)
	e.After(e.Unwatch(w))
	if w.done == done && !p.to.isReleased() {
		e.After(e.Watch(ctx, done, w))
	}
	w.done = done
}

// Watched implements driver.Waiter. A thin item needs its call only when its context ends, or is about to.
func (p *parcel) Watched() *driver.Watched { return &p.watched }

// GiveUp implements driver.Waiter. The call watches the context again.
func (p *parcel) GiveUp() {
	if context.Cause(p.ctx) != ErrReturned {
		p.Inflate()
	}
}

// Ask implements driver.Waiter.
func (p *parcel) Ask() { p.sent().Ask() }
