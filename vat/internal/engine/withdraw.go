package engine

import (
	"cmp"
	"context"

	"github.com/vatwork/vatwork/internal/base/stop"
	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/internal/core/mailbox"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// This file withdraws the calls of a reconnecting reference from an object that has stalled, so that they can't begin after the
// reference's later calls at its next object. One-way messages stay at a vat that is stopping, because nobody could retry them, and its
// deadline ends the wait.
//
// Stream items aren't withdrawn, because the object may be slow rather than stuck, and would still process them. The sender's next
// call fails with StreamMoved.

var errWithdrawn = fault.ErrorOf(&rpc.Exception{
	Type: rpc.Disconnected, Reason: "the call was withdrawn: the name leads to another object now, and the former one begins no calls",
})

// withdraw answers m, a call of rpc.Withdraw.
func (b *binding) withdraw(m *Incoming) error {
	p := capability.ReadWithdraw(m.Args())
	request := &session.Call{From: m.call.From, Caller: m.call.Caller, Route: cmp.Or(m.call.Route, p.Route)}
	matches := func(c *session.Call) bool {
		return request.Unsubscribes(c) && !c.Caller.IsItem() && !c.Method.IsRuntime()
	}
	takesMessages := !p.OnlyCounts && b.e.Core.Drain.Phase() == stop.Serving
	var messages []any
	if takesMessages { // first, because a message can leave its series at any time
		messages = b.box.WithdrawSeries(request.Route, routeOf, func(x *mailbox.Entry) bool { return matches(provenance(x.Work)) })
	}
	left := 0
	var calls []*Incoming
	b.box.EachTagged(request.Route, routeOf, func(x *mailbox.Entry, n int) {
		if !matches(provenance(x.Work)) {
			return
		}
		switch c := callOf(x.Work); {
		case queuedSeriesOf(x.Work) != nil:
			left += n
		case c == nil || c.stage.load() >= running:
		case p.OnlyCounts || x.Kind.IsMessage() && !takesMessages:
			left++
		default:
			calls = append(calls, c)
		}
	})
	for _, c := range calls {
		c.withdraw()
	}
	for _, work := range messages {
		messageOf(work).begin().end(errWithdrawn)
	}
	results, err := m.AllocResults(capability.WithdrawSize)
	if err == nil {
		results.SetUint32(0, uint32(left))
	}
	return err
}

// routeOf implements mailbox.Tagger.
func routeOf(x *mailbox.Entry) uint32 {
	if c := provenance(x.Work); c != nil {
		return c.Route
	}
	return 0
}

// withdraw fails m, unless it has begun.
func (m *Incoming) withdraw() {
	d := m.direct()
	if (d == nil || d.message == nil) && m.stage.move(waiting, dropped) {
		m.drop(errWithdrawn)
	} else if m.stage.load() < running { // Its turn has come, but it waits for a worker or an instance.
		m.interrupt(errWithdrawn)
	}
}

// explainWithdrawal returns the error for a call that has failed with err before it began.
func (m *Incoming) explainWithdrawal(err error) error {
	if err == context.Canceled && context.Cause(m) == errWithdrawn {
		return errWithdrawn
	}
	return err
}
