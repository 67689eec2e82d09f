package host

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/internal/base/errcode"
)

// A Scope holds an instance's resources: its context, timers, monitors and children. It is that context itself, and
// vat.Actor is a handle for it.
type Scope struct {
	instance *Instance
	children family

	// around runs the callbacks, unless it is nil.
	around atomic.Pointer[func(context.Context, func(context.Context))]

	// host.mu guards these.
	cause     error           // nil until the scope is canceled
	ctx       context.Context // nil until somebody waits for the end
	cancelCtx context.CancelCauseFunc
	alarms    map[*alarm]struct{}
	dos       *doLimit   // nil before the first Do
	step      string     // what the end of the scope waits for; see Host.Holdup
	startErr  error      // see FailStart
	activated *activated // set from the return of a lazy constructor until the instance has ended
}

// ScopeKey is the context key of a *Scope, in the context of an actor's constructor, method or callback.
type ScopeKey struct{}

// ScopeOf returns the scope that ctx belongs to, or nil.
func ScopeOf(ctx context.Context) *Scope {
	s, _ := ctx.Value(ScopeKey{}).(*Scope)
	return s
}

// Scope returns the current scope of the instance.
func (x *Instance) Scope() *Scope {
	x.host.mu.Lock()
	defer x.host.mu.Unlock()
	return x.scopeLocked()
}

func (x *Instance) scopeLocked() *Scope {
	if x.scope == nil {
		x.scope = &Scope{instance: x, cause: x.Err()}
	}
	return x.scope
}

// Scope returns the scope of the instance that Config.Produce is making.
func (h *Host) Scope() *Scope {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.instance.scopeLocked()
}

// Host returns the actor.
func (s *Scope) Host() *Host { return s.instance.host }

// FailStart makes the running call of Config.Produce fail with err.
func (s *Scope) FailStart(err error) {
	err = errcode.Safe(err)
	s.Host().mu.Lock()
	defer s.Host().mu.Unlock()
	s.startErr = err
}

// startError returns the argument of FailStart, or nil.
func (x *Instance) startError() error {
	x.host.mu.Lock()
	defer x.host.mu.Unlock()
	if x.scope == nil {
		return nil
	}
	return x.scope.startErr
}

// Deadline implements context.Context.
func (s *Scope) Deadline() (deadline time.Time, ok bool) { return deadline, false }

// Done implements context.Context.
func (s *Scope) Done() <-chan struct{} { return s.context().Done() }

// Err implements context.Context.
func (s *Scope) Err() error {
	if s.endCause() != nil {
		return context.Canceled
	}
	return nil
}

// Value implements context.Context.
func (s *Scope) Value(key any) any {
	if key == (ScopeKey{}) || key == (ConstructorKey{}) && s.isConstructing() {
		return s
	}
	if s.isUnwatched() {
		return nil
	}
	return s.context().Value(key) // for the keys of package context itself, which follow a call of Done or the end
}

func (s *Scope) isUnwatched() bool {
	s.Host().mu.Lock()
	defer s.Host().mu.Unlock()
	return s.ctx == nil && s.cause == nil
}

func (s *Scope) context() context.Context {
	s.Host().mu.Lock()
	defer s.Host().mu.Unlock()
	if s.ctx == nil {
		s.ctx, s.cancelCtx = context.WithCancelCause(context.Background())
		if s.cause != nil {
			s.cancelCtx(s.cause)
		}
	}
	return s.ctx
}

// endCause returns why the scope has ended, or nil.
func (s *Scope) endCause() error {
	s.Host().mu.Lock()
	defer s.Host().mu.Unlock()
	return s.cause
}

// isEnding reports whether the scope has ended, or its instance is out of service.
func (s *Scope) isEnding() bool {
	h := s.Host()
	h.mu.Lock()
	defer h.mu.Unlock()
	return s.cause != nil || h.instance != s.instance || h.state >= restarting
}

// endedError returns the error for an attempt to add something to a scope that has ended.
func (s *Scope) endedError(cause error) error {
	return errcode.Errorf("this instance of %s has ended: %w", s.Host().privateName(), cause)
}

// Stop stops the actor after the current method, and before all queued calls. It does nothing if the scope is closed.
func (s *Scope) Stop(reason error) {
	h := s.Host()
	if s.endCause() != nil {
		return
	}
	stop := func() { h.Stop(reason) }
	if q, ok := h.Queue().(vatQueue); ok {
		q.DoNext(stop)
	} else {
		stop()
	}
}

// cancel ends the context, and stops the timers and monitors.
func (s *Scope) cancel(cause error) {
	s.Host().mu.Lock()
	if s.cause == nil {
		s.cause = cause
	}
	if s.cancelCtx != nil { // under the lock, so that Err is never ahead of Done and context.Cause
		s.cancelCtx(s.cause)
	}
	alarms := s.alarms
	s.alarms = nil
	s.Host().mu.Unlock()
	for a := range alarms {
		a.cancel()
	}
}

// stopChildren stops the children, newest first, and waits for each. The scope was canceled, so it gets no new ones.
// A pool's workers don't depend on each other, so they stop at the same time.
func (s *Scope) stopChildren(cause error) {
	for _, child := range s.children.list() {
		if child.isWorker() {
			child.stop(child.withParent(cause), false)
		}
	}
	for {
		child := s.children.last()
		if child == nil {
			return
		}
		s.setStep("its child " + child.Name() + " to stop")
		child.stop(child.withParent(cause), false)
		<-child.Broken()
		s.setStep("")
	}
}

// shutDown calls a Shutdown method, and waits for it up to limit.
// If it is still running after limit, the result is a channel that is closed when it returns. Otherwise it is nil.
func (s *Scope) shutDown(shutdown func(), limit time.Duration) (overdue <-chan struct{}) {
	h, done := s.Host(), make(chan struct{})
	go func() {
		defer close(done)
		h.runShutdown(shutdown)
	}()
	if s.await(done, limit, "the Shutdown of its last instance") {
		return nil
	}
	return done
}

// await waits up to limit for a step of the scope's end, and logs it if the step takes longer.
func (s *Scope) await(done <-chan struct{}, limit time.Duration, step string) bool {
	if done == nil {
		return true
	}
	s.setStep(step)
	defer s.setStep("")
	if await(done, limit) {
		return true
	}
	s.Host().supervisor.logger.Error("actor stopped waiting for "+step, "object", s.Host().Name(), "waited", limit)
	return false
}

func (s *Scope) setStep(step string) {
	s.Host().mu.Lock()
	defer s.Host().mu.Unlock()
	s.step = step
}
