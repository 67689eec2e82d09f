package engine

import (
	"errors"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/core/capability/meter"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// This file links the calls of a pipelined chain, so that its errors name the step that has failed, and its spans form one trace.
// It relies on the session, which ends a failed call before those that are pipelined on it, or else marks their exceptions as inherited.

// A step is what a reference from Call.Ref knows about the call that returns it. It doesn't change once the call is sent. When the
// call ends, the reference gets another step, or none, so that it keeps neither the call nor the earlier references in memory.
type step struct {
	call    *Call        // until it has ended
	target  *Ref         // of call
	failure *failure     // once it has failed
	trace   *meter.Trace // that the chain has begun, or nil: see meteredCall.chainTrace

	unreceived *unreceived // once it has failed; may be nil
}

// A failure names the call that caused an error.
type failure struct {
	method *capnp.Method
	host   *session.Session // may be nil
	reason string           // the text of the exception, which pipelined calls inherit

	// isNotRun is set if this call was refused, and no earlier call of the chain has run. Only then is the chain safe to retry.
	isNotRun bool

	isGivenUp bool  // The call's context has ended.
	why       error // what the call was waiting for then; may be nil
}

// A promiser is a call that has returned a promise, as a method does that returns the reference from a call of its own. It counts
// as the step that hangs while that promise is pending, and as the one that has failed if that is rejected.
type promiser struct {
	method *capnp.Method    // nil if there is no such call
	host   *session.Session // may be nil
}

// notePromises records which references c has only promised. It is called in a turn, when c has succeeded.
func (c *Call) notePromises() {
	if c.to.promiser.method != nil {
		c.to.promiser = promiser{} // A call has reached the object.
		c.to.state.And(^hasPromiser)
	}
	for _, p := range c.pipelined {
		if to := p.ref.destination(); session.IsPromised(to) || rejection(to) != nil {
			p.ref.promiser = promiser{c.method, session.FinalHostOf(c.to.destination())}
			p.ref.state.Or(hasPromiser)
		}
	}
}

// hasStep reports whether r knows a call that may explain its errors.
func (r *Ref) hasStep() bool { return r.step.Load() != nil || r.state.Load()&hasPromiser != 0 }

// isPending reports whether r, which may be null, is the result of a call that hasn't ended.
func (r *Ref) isPending() bool {
	if r == nil {
		return false
	}
	s := r.step.Load()
	return s != nil && s.call != nil
}

// rejection returns the error of a broken destination, or nil. Null and released references have none, because no call has caused it.
func rejection(to graph.Destination) error {
	end := graph.End(graph.BeyondEmbargo(to))
	if b, isBroken := end.(*graph.Broken); isBroken && end != session.Null && b != releasedTarget {
		return b.Err
	}
	return nil
}

// beginStep links the references from Ref to c.
func (c *Call) beginStep() {
	for _, p := range c.pipelined {
		s := &c.pipelined[0].step
		s.call, s.target = c, c.to
		p.ref.step.Store(s)
	}
}

// endStep unlinks the references from Ref. If c has failed, they keep its failure.
func (c *Call) endStep() {
	if len(c.pipelined) == 0 {
		return
	}
	var next *step
	if t := c.pipelined[0].step.trace; t != nil || c.err != nil {
		next = &step{failure: c.failed, trace: t, unreceived: c.newUnreceived()}
	}
	for _, p := range c.pipelined {
		p.ref.step.Store(next)
	}
}

// findFailure sets c.failed for c.err, if an earlier step caused that, or a later one may inherit it.
func (c *Call) findFailure() {
	if c.failed == nil {
		c.failed = c.to.failureFor(c.err)
	}
	if c.failed == nil && len(c.pipelined) > 0 {
		e := fault.ExceptionOf(c.err)
		c.failed = &failure{method: c.method, host: c.host, reason: e.Reason, isNotRun: e.IsNotRun() && !c.followsCall}
	}
}

// failureFor returns the failure of the call that should have returned r, if err is inherited from it, and otherwise nil.
func (r *Ref) failureFor(err error) *failure {
	if s := r.step.Load(); s != nil && s.failure.caused(err) {
		return s.failure
	}
	return nil
}

// caused reports whether err is the error of f, which may be nil.
func (f *failure) caused(err error) bool {
	return f != nil && f.reason == fault.ExceptionOf(err).Reason
}

const maxSteps = 256 // unfinished steps of a pipelined chain that an error is traced back through; beyond: it may name a later step

// holdup returns the first step of the chain that r is waiting for, in a turn, or nil if r leads somewhere. Steps with the same
// context are given up in any order, so that step may still be under way.
func (r *Ref) holdup() *failure {
	var first *step
	for range maxSteps {
		s := r.step.Load()
		if s != nil && s.failure != nil && s.failure.isGivenUp {
			return s.failure
		}
		if p := r.promiser; p.method != nil && session.IsPromised(r.destination()) {
			return &failure{method: p.method, host: p.host, why: r.e.Load().WhyWaiting(nil, r.destination()), isGivenUp: true}
		}
		if s == nil || s.call == nil || r.hasArrived() {
			break
		}
		first, r = s, s.target
	}
	if first == nil {
		return nil
	}
	c, to := SentCall{first.call}, first.target.destination()
	return &failure{method: c.method, host: c.hostOfWait(to), why: c.whyWaiting(to), isGivenUp: c.ctx.Err() != nil || isPastDeadline(c.ctx)}
}

// hasArrived reports whether r leads to an object, in a turn. After ReturnEarly, it does so before its step has ended.
func (r *Ref) hasArrived() bool {
	switch end := session.Behind(r.destination(), nil).(type) {
	case *graph.Reference:
		return end.State() == graph.AtContact
	case *graph.Broken:
		return false
	}
	return true
}

// explainWait adds to err, the error of a context, what kept its call or Resolve waiting. f is that call, or the step that holds it up.
// The result is the failure to name in the error, or nil if that step goes on, because it has another context.
func (f failure) explainWait(err error) (*failure, error) {
	if !f.isGivenUp {
		why := errcode.Errorf("%v has not returned the reference", errcode.Private(errors.New(f.method.String())))
		if f.why != nil {
			why = errcode.Errorf("%v: %v", why, f.why)
		}
		return nil, fault.ExplainWait(err, why)
	}
	err = fault.ExplainWait(err, f.why)
	f.reason = fault.ExceptionOf(err).Reason
	return &f, err
}

// errorOf returns the program's error for a call of m at host, or for the step f if that caused err. f may be nil. It must not be called
// in a turn.
func (e *Engine) errorOf(m *capnp.Method, host *session.Session, f *failure, err error) error {
	if f.caused(err) {
		m, host = f.method, f.host
		if e := fault.ExceptionOf(err); e.IsNotRun() && !f.isNotRun { // as when a method has run, and returned the reference of a refused call
			err = e.AfterRun()
		}
	}
	return fault.OfCall(m, e.nameOf(host), err)
}

// brokenBy is like failureFor, in a turn, but also finds promisers, and steps that have failed and not yet ended.
func (r *Ref) brokenBy(err error) *failure {
	var first *failure
	e := fault.ExceptionOf(err)
	for range maxSteps {
		s := r.step.Load()
		if s != nil && s.failure.caused(err) {
			return s.failure
		}
		if s == nil || s.call == nil {
			if p := r.promiser; p.method != nil && (e.IsInherited && first == nil || r.isBrokenWith(e)) {
				return &failure{method: p.method, host: p.host, reason: e.Reason}
			}
			break
		}
		if !r.isBrokenWith(e) {
			break
		}
		first = &failure{method: s.call.method, host: session.FinalHostOf(s.target.destination()), reason: e.Reason, isNotRun: s.call.wasRefused()}
		r = s.target
	}
	return first
}

// wasRefused reports whether c, which hasn't ended yet, is the first call of its chain and was refused. It must be called in a turn.
func (c *Call) wasRefused() bool {
	r := c.local.Results
	return !c.followsCall && r != nil && r.Failure() != nil && r.Failure().IsNotRun()
}

// isBrokenWith reports whether e, the exception of a call, is that of r itself. The news of that may still be on its way.
func (r *Ref) isBrokenWith(e *rpc.Exception) bool {
	if err := rejection(r.destination()); err != nil {
		return fault.ExceptionOf(err).Reason == e.Reason
	}
	return e.IsInherited && session.IsPromised(r.destination())
}
