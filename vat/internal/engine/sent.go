package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/vat/internal/batch"
	"github.com/vatwork/vatwork/vat/internal/driver"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/flow"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// The loop of the vat runs what follows, up to the end of a call.

// Handle implements turns.Event: the call begins.
func (c *Call) Handle() { c.putOn(c.to.destination()) }

// putOn sends c to a destination: that of its reference, or the one beyond a relay.
func (c *Call) putOn(to graph.Destination) {
	cost := 0
	if p := c.carriedParcel(); p != nil {
		cost = c.cost()
		if p != c.parcel { // Interceptors may have added metadata.
			p.charge.SetCost(cost)
		}
	}
	c.local.Caps = c.caps()
	defer c.to.endDetour()
	to.Put(&c.local.Call)
	if c.parcel != nil {
		c.parcel.enterLane(cost)
	}
	c.to.updateHost()
	c.follow()
}

// follow connects the references from Ref with the results, and watches the caller's context.
func (c *Call) follow() {
	results := c.local.Results
	for _, p := range c.pipelined {
		p.ref.enterLoop()
		p.ref.to = results.At(p.path)
		p.ref.promisedBy.Store(nil)
	}
	switch done := c.ctx.Done(); {
	case c.mode.isAwaited() && (c.reader == nil || done == nil): // Wait looks at the context.
	case done != nil:
		c.e.After(c.e.Watch(c.ctx, done, c))
	case c.mode == unawaited && !c.receipt.isNeeded(): // The references keep the call going.
		results.Forget()
	}
}

// Returned implements driver.Caller.
func (c *Call) Returned() turns.Task {
	o := c.local.Results
	failure := o.Failure()
	if c.isOver() || failure != nil && c.isOverdue() {
		return nil // The caller gets the error of its own context.
	}
	c.e.EndInquiry(c)
	c.e.After(c.e.Unwatch(c))
	if failure != nil {
		c.host = cmp.Or(c.host, session.HostOf(c.to.destination()))
		o.Forget()
		if p := c.parcel; p != nil && p.messages != nil && c.mode == streamed {
			failure, p.passed = batch.CutPassed(fault.ExceptionOf(failure))
		}
		return c.end(failure)
	}
	if !c.mode.returnsResults() {
		var err error
		if c.parcel != nil {
			err = c.parcel.readFailures(o.Content())
		}
		o.Forget()
		return c.end(err)
	}
	c.phase = c.takeResults(o)
	if c.parcel != nil {
		c.parcel.answered()
	}
	return (*ended)(c)
}

// isOverdue reports whether the caller's deadline has passed, so the call is about to be given up.
func (c *Call) isOverdue() bool { return c.phase != kept && isPastDeadline(c.ctx) }

// isPastDeadline reports whether the deadline of ctx has passed, even if its timer has not ended ctx yet.
func isPastDeadline(ctx context.Context) bool {
	d, ok := ctx.Deadline()
	return ok && !time.Now().Before(d)
}

// takeResults takes the results, and returns the last phase of c.
func (c *Call) takeResults(o *session.Response) phase {
	take := o.TakeAll
	if c.raw != nil {
		c.raw.Take(o.Caps())
		take = o.Take // Later calls may still look for capabilities in the results.
	} else {
		for _, d := range o.Caps() {
			x := newSettledRef(c.e, d.Hold())
			x.host.Store(session.NextHostOf(d))
			c.results.Refs = append(c.results.Refs, x)
		}
		for _, p := range c.pipelined {
			p.ref.host.Store(session.NextHostOf(p.ref.to))
		}
	}
	content, isTaken := take()
	if !isTaken {
		content = o.Content()
	}
	c.content, _ = content.(*wire.Content)
	switch {
	case isTaken:
	case c.content != nil || c.raw != nil:
		return holding
	default:
		o.Forget()
	}
	return over
}

// Watched implements driver.Waiter.
func (c *Call) Watched() *driver.Watched { return &c.watched }

// watch makes c give up when its context ends, and ask what it waits for. Wait delays this, because most calls end sooner.
func (c *Call) watch() {
	if !c.isOver() {
		c.e.After(c.e.Watch(c.ctx, c.ctx.Done(), c))
	}
}

// Ask implements driver.Waiter.
func (c *Call) Ask() {
	if c.isOver() {
		return
	}
	to := c.to.destination()
	if c.raw != nil {
		to = c.raw.Target()
		defer to.Release()
	}
	c.e.Inquire(c, to)
}

// GiveUp implements driver.Waiter: the context of the caller has ended.
func (c *Call) GiveUp() {
	switch {
	case !c.adopt() || c.isOver():
	case (c.mode == streamed || c.raw != nil && c.raw.IsStreaming) && context.Cause(c.ctx) == ErrReturned:
		c.phase = kept // The method that made the call has returned without waiting for it.
	default:
		c.giveUp(fault.CallerError(c.ctx))
	}
}

// errCanceled is what fault.CallerError returns for a canceled context.
var errCanceled = &exc.Exception{Cause: fmt.Errorf("call canceled by its caller: %w", context.Canceled)}

// canceled is the event that Cancel was called.
func (c *Call) canceled() {
	if c.adopt() && !c.isOver() {
		c.e.After(c.e.Unwatch(c))
		c.giveUp(errCanceled)
	}
}

func (c *Call) giveUp(err error) {
	to := c.to.destination()
	c.host = session.HostOf(to)
	if d := c.direct(); d != nil && c.e.Describe != nil { // Without Describe, the vat hides its methods.
		if why := d.binding.Busy(); why != "" {
			err = fault.ExplainWait(err, errors.New(why))
		}
	}
	ended := c.end(c.e.Explain(c, to, err))
	for _, p := range c.pipelined {
		p.ref.beginDetour() // for good: it may have settled on an object that was returned early
		p.ref.breakOff(&graph.Broken{Err: fault.ExceptionOf(c.err)})
	}
	if c.ctx.Err() != nil && IsForgotten(c.ctx) {
		c.local.Results.LetBegin()
	}
	// The call goes on if its references were passed on, as in a method's results. Then its real outcome is reported.
	r, e := c.receipt, c.e
	if r.isNeeded() && len(c.pipelined) > 0 && driver.Abandon(c.local.Results, func(err error) { r.report(e.Uptime(), err) }) {
		c.receipt = receipt{}
	} else {
		c.local.Results.Forget()
	}
	c.e.After(ended)
}

// Fail implements turns.Failer and driver.Caller.
func (c *Call) Fail(err error) {
	if !c.isOver() {
		c.e.After(c.end(fault.ExceptionOf(err)))
	}
}

// end ends c with err, which may be nil. It returns the task that tells the program.
func (c *Call) end(err error) turns.Task {
	c.phase, c.err = over, err
	if err != nil && c.mode == streamed {
		c.to.Window().Fail(&flow.Failure{Number: c.number, Err: c.failure})
	}
	if c.parcel != nil && c.viaClient == nil {
		c.parcel.answered()
	}
	return (*ended)(c)
}

// ended is the task that tells the program that a call has ended.
type ended Call

func (x *ended) Do() {
	c := (*Call)(x)
	c.report()
	switch c.mode {
	case started, blocking:
		done, reader := c.done, c.reader // The caller may end c as soon as done has its value.
		if c.isWoken = c.mode == blocking && c.to.isRemote(); c.isWoken {
			c.e.Loop.Callers.Woke()
		}
		done <- struct{}{}
		if reader != nil {
			reader.Wake(done)
		}
	case calledBack:
		c.wait.end()
		if c.parcel != nil {
			c.parcel.end()
		}
		c.callback()
	case streamed, posted:
		if c.parcel != nil {
			c.parcel.end()
		} else if c.err != nil {
			c.e.deadLetter(c.method, c.failure())
		}
	}
}

// failure returns the error of c, which has ended, for the program, or nil.
func (c *Call) failure() error {
	if c.err == nil {
		return nil
	}
	return c.explain(c.err)
}

// explain adds the method and its host to err. If the error already belongs to the earlier call that should have returned the reference, it
// stays unchanged.
func (c *Call) explain(err error) error {
	if _, isOfCall := errors.Unwrap(err).(*fault.CallError); isOfCall { // A method can also return an error that wraps that of its own call.
		return err
	}
	return fault.OfCall(c.method, c.e.nameOf(c.host), err)
}

// nameOf returns the name of a session's peer for errors, or "" if s is nil. It must not be called in a turn.
func (e *Engine) nameOf(s *session.Session) string {
	if s == nil {
		return ""
	}
	id, name := e.Connections.PeerOf(s)
	return cmp.Or(name, id.Short())
}
