package engine

import (
	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/internal/core/mailbox"
	"github.com/vatwork/vatwork/vat/internal/graph"
)

// LeadsToPage implements session.Drainer.
func (e *Engine) LeadsToPage(d graph.Destination) bool {
	b := bindingAt(graph.End(d))
	return b != nil && b.isPage
}

// A pageBacklog implements capability.Backlog. A page's object gives up its turn when it has passed a call on.
type pageBacklog struct{ o *object }

// PassToPage marks r, a new result of NewObject for a capability.PageObject, and returns its backlog.
func PassToPage(r *Ref) capability.Backlog {
	r.own.isPage = true
	return pageBacklog{r.own}
}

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
	if e := p.o.engine(); e != nil && e.drain.stopper != nil {
		e.drain.stopper.PageDropped(n)
	}
}

func (p pageBacklog) NoteAnswer(page capability.Page) {
	if e := p.o.engine(); e != nil && e.IsDraining() {
		e.drain.stopper.PageAnswered(page)
	}
}
