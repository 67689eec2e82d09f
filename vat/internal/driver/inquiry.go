package driver

import (
	"cmp"
	"errors"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/internal/core/builtin"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// When a caller gives up, its error should say what the call was waiting for. The host knows, but by then it is too late to ask, because
// the caller gets its error at once. So the vat asks shortly before the deadline of a call. It does not ask for calls without a
// deadline: most of them are meant to take long, and nobody gives them up.

// An inquiry is a health check, which the host answers even if the object is busy. It implements Caller.
type inquiry struct {
	session.LocalCall
	isOver bool
	why    error // the answer of the host
}

// Inquire asks the host what calls on d wait for, in a turn. WhyWaiting returns the answer. The caller must call EndInquiry
// when w ends.
func (e *Driver) Inquire(w Waiter, d graph.Destination) {
	if _, isPromise := graph.End(d).(*graph.Reference); isPromise || e.inquiries[w] != nil {
		return // Nobody knows yet whom to ask.
	}
	x := new(inquiry)
	e.Core.Begin(&x.LocalCall, x)
	x.Method = rpc.Method{Interface: builtin.Serving}
	e.inquiries[w] = x
	d.Put(&x.Call)
}

func (x *inquiry) Returned() turns.Task {
	if failure := x.Results.Failure(); failure != nil {
		if e := fault.ExceptionOf(failure); e.Type == rpc.Overloaded { // An actor that doesn't serve fails its health check.
			x.why = errcode.Errorf("%v", e)
		}
	} else if content, ok := x.Results.Content().(*wire.Content); ok {
		root, _ := content.Message().Root() // Unreadable results give no reason.
		if busy, _ := vatnet.Serving_check_Results(root.Struct()).Busy(); busy != "" {
			x.why = errcode.Private(errors.New(busy)) // A member is told the name of the object.
		}
	}
	x.end()
	return nil
}

func (x *inquiry) Fail(error) { x.end() }

func (x *inquiry) end() {
	if !x.isOver {
		x.isOver = true
		x.Results.Forget()
	}
}

// EndInquiry ends the inquiry for w, in a turn.
func (e *Driver) EndInquiry(w Waiter) {
	if x := e.inquiries[w]; x != nil {
		delete(e.inquiries, w)
		x.end()
	}
}

// beforeDeadline is how long before a deadline the host is asked, if there is time for that.
const beforeDeadline = 200 * time.Millisecond

// The time until the next tick.
const minTick, maxTick = 10 * time.Millisecond, time.Second

// A tick is a moment at which the vat looks for calls that are about to time out.
type tick struct {
	at   time.Time
	done chan struct{}
}

// Tick returns a channel that is closed within a second, and normally before half of the time until deadline has passed. A call can
// use it to notice that it has waited for long, without a timer of its own.
func (e *Driver) Tick(deadline time.Time) <-chan struct{} {
	now, last := time.Now(), e.ticking.Load()
	wait := min(max(deadline.Sub(now)/2, minTick), maxTick)
	if last != nil && !now.Add(wait).Before(last.at) {
		return last.done
	}
	if wait < maxTick && !e.early.take(now) {
		if last != nil {
			return last.done
		}
		wait = maxTick
	}
	next := &tick{now.Add(wait), make(chan struct{})}
	if last != nil {
		next.done = last.done
	}
	if !e.ticking.CompareAndSwap(last, next) {
		return e.Tick(deadline)
	}
	time.AfterFunc(wait, func() {
		if !e.ticking.CompareAndSwap(next, nil) { // An earlier tick has replaced it.
			return
		}
		close(next.done)
		if now := time.Now(); e.watches.schedule(now) && e.closed.Err() == nil {
			e.Tick(now.Add(time.Hour))
		}
	})
	return next.done
}

// In an overload, most calls with short deadlines nearly time out, and an inquiry for each would make it worse.
const maxEarly = 64 // ticks and inquiries per vat and second for calls with deadlines of a second or two; beyond: their errors don't say what they waited for

// An earlyBudget enforces maxEarly, roughly.
type earlyBudget struct{ second, used atomic.Int64 }

func (b *earlyBudget) take(now time.Time) bool {
	if second := now.Unix(); b.second.Swap(second) != second {
		b.used.Store(0)
	}
	return b.used.Add(1) <= maxEarly
}

// schedule makes calls ask if their deadline may come before the next tick. It reports whether other calls have a later deadline.
func (ws *watches) schedule(now time.Time) (more bool) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for _, w := range ws.all {
		more = w.schedule(now) || more
	}
	return more
}

// schedule makes the calls of w ask if their deadline may come before the next tick. It reports whether the deadline is later. The caller
// must hold watches.mu.
func (w *watch) schedule(now time.Time) (isLater bool) {
	if w.hasAsked || len(w.calls) == 0 {
		return false
	}
	deadline, ok := w.ctx.Deadline()
	if !ok {
		return false
	}
	w.seen = cmp.Or(w.seen, now.UnixNano())
	left := deadline.Sub(now)
	if left > maxTick+2*beforeDeadline {
		return true
	}
	w.hasAsked = true
	if isOld := time.Duration(now.UnixNano()-w.seen) >= maxTick; isOld || w.e.early.take(now) {
		time.AfterFunc(left-min(beforeDeadline, left/2), func() { w.e.Loop.Do(turns.Func(w.ask)) })
	}
	return false
}

// mostInquiries is the maximum number of calls with the same context that ask what they wait for.
const mostInquiries = 64

// ask calls Ask on the calls of w, in a turn.
func (w *watch) ask() {
	ws := &w.e.watches
	ws.mu.Lock()
	calls := slices.Clone(w.calls[:min(len(w.calls), mostInquiries)])
	ws.mu.Unlock()
	for _, c := range calls {
		c.Ask()
	}
}

// A Holder is the first result of Known.About for an object that can make calls wait.
type Holder interface {
	// Waits returns why calls wait, or nil. It is called in a turn, so it must not block.
	Waits() error
}

// WhyWaiting returns why w, a call on d, waits now, or nil. w may be nil. It is called in a turn.
func (e *Driver) WhyWaiting(w Waiter, d graph.Destination) error {
	if x := e.inquiries[w]; x != nil && x.why != nil {
		return x.why
	}
	return e.waits(d)
}

// waits returns why calls on d wait in this vat, if a Holder says so.
func (e *Driver) waits(d graph.Destination) (why error) {
	o, ok := graph.End(d).(*session.Object)
	if !ok {
		return nil
	}
	own, _ := About(o)
	h, ok := own.(Holder)
	if !ok {
		return nil
	}
	defer func() {
		if p := recover(); p != nil { // Otherwise the turn that gives the call up would fail.
			e.Logger.Error("cannot say why calls wait", "panic", p, "stack", string(debug.Stack()))
			why = nil
		}
	}()
	return h.Waits()
}

// Known is a Host that can describe its object.
type Known interface {
	// About returns the value that runs the calls in the layer above, such as an actor. If there is none, it returns nil and one of the
	// object's methods, if they are known.
	About() (own any, first capnp.Method)
}

// About returns the results of Known.About for o, if its Host is a Known.
func About(o *session.Object) (own any, first capnp.Method) {
	if k, ok := o.Host.(Known); ok {
		return k.About()
	}
	return nil, capnp.Method{}
}
