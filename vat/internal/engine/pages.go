package engine

import (
	"github.com/vatwork/vatwork/internal/capability"
	"github.com/vatwork/vatwork/internal/mailbox"
	"github.com/vatwork/vatwork/vat/internal/graph"
)

// The connection with a web page holds up a stop until the page's calls have returned. A method at another vat that has called
// GoUntilShutdown never would, because its own vat isn't stopping. So the stop cancels such a call when the other work has ended.
// Calls that peers have made through this vat are left alone: they may have been handed off, and then outlast it.

// pageSubscriptions returns the calls of the pages that wait only for such methods, and the number of those pages. It runs in
// a turn.
func (e *Engine) pageSubscriptions() (calls []SentCall, pages int) {
	byPage, isWorking := map[capability.Page][]SentCall{}, map[capability.Page]bool{}
	for _, w := range e.Waiters() {
		c, isCall := w.(SentCall)
		if !isCall || c.isOver() || c.local.Caller == nil || c.local.Caller.Originator != unknownCaller {
			continue
		}
		if page, isOfPage := c.ctx.Value(capability.PageKey{}).(capability.Page); isOfPage {
			byPage[page] = append(byPage[page], c)
			isWorking[page] = isWorking[page] || !c.local.Results.IsLongLived()
		}
	}
	for page, own := range byPage {
		select {
		case <-page: // Its calls are being canceled, and its hold may be gone.
		default:
			if !isWorking[page] {
				calls, pages = append(calls, own...), pages+1
			}
		}
	}
	return calls, pages
}

// EndPageSubscriptions fails the calls of pageSubscriptions. The pages subscribe again at another node.
func (e *Engine) EndPageSubscriptions() {
	e.Loop.Run(func() {
		calls, _ := e.pageSubscriptions()
		for _, c := range calls {
			if !c.isOver() { // It may have been pipelined on an earlier one.
				e.After(e.Unwatch(c))
				c.giveUp(errStopping.AfterRun())
			}
		}
	})
}

// LeadsToPage implements session.Drainer.
func (e *Engine) LeadsToPage(d graph.Destination) bool {
	b := bindingAt(graph.End(d))
	return b != nil && b.belongsToPage()
}

func (b *binding) belongsToPage() bool {
	s, isPlain := b.runner.(*Server)
	if !isPlain {
		return false
	}
	_, is := s.Value.(capability.PageObject)
	return is
}

// A pageBacklog implements capability.Backlog. A page's object gives up its turn when it has passed a call on.
type pageBacklog struct{ o *object }

// BacklogOf returns the backlog of r, a result of NewObject.
func BacklogOf(r *Ref) capability.Backlog { return pageBacklog{r.own} }

func (p pageBacklog) Len() (n int) {
	if e := p.o.engine(); e != nil {
		e.Loop.RunAfter(func() {})
	}
	p.o.box.Each(func(x *mailbox.Entry, count int, place mailbox.Place) {
		if x.Kind.IsMessage() && place != mailbox.Detached {
			n += count
		}
	})
	return n
}

func (p pageBacklog) CountDropped(n int) {
	if e := p.o.engine(); e != nil {
		e.drain.unsent.Add(int64(n))
	}
}
