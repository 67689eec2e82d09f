package engine

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/base/goroutine"
	"github.com/vatwork/vatwork/internal/base/syncutil"
	"github.com/vatwork/vatwork/internal/core/capability"
)

// A server interceptor may call next on any goroutine, at any time and any number of times. This file makes sure that the method
// still runs within the object's turn, alone and supervised.

// An AroundMethod surrounds a method of an object. next runs the method.
type AroundMethod func(ctx context.Context, m capnp.Method, c *Served, next func(context.Context) error) error

// Served is a call that passes a chain of server interceptors. It ties a Message only if that is needed.
type Served struct {
	ctx   context.Context // of the method
	call  capability.Incoming
	inner capability.Handler

	mu        sync.Mutex // guards what follows, and the chain's interceptions
	changed   sync.Cond
	active    int  // calls of any interceptor's next function that haven't returned
	isRunning bool // inner runs
	panicked  any  // the first panic on a goroutine that an interceptor has started, or nil
}

// Incoming returns the call.
func (c *Served) Incoming() *Incoming { return IncomingOf(c.ctx) }

var (
	errMethodOver   = errors.New("a server interceptor called next after it had returned")
	errNoNext       = errors.New("a server interceptor returned nil without calling next")
	errNextPanicked = errcode.With(errors.New("the method panicked"), errcode.Panicked)
)

// Wrap returns a handler for method m that runs inner through the interceptor around.
func (around AroundMethod) Wrap(m capnp.Method, inner capability.Handler) capability.Handler {
	return capability.HandlerFunc(func(ctx context.Context, call capability.Incoming) (err error) {
		c := &Served{ctx: ctx, call: call, inner: inner}
		c.changed.L = &c.mu
		defer func() { c.finish(err) }()
		return around(ctx, m, c, c.runMethod)
	})
}

// runMethod is the innermost next function. Concurrent calls of it take turns.
func (c *Served) runMethod(ctx context.Context) error {
	if x, isMessage := c.ctx.(*Message); isMessage && !x.isRunningHere() {
		x.tie()
	}
	c.mu.Lock()
	for c.isRunning {
		c.changed.Wait()
	}
	c.isRunning = true
	c.mu.Unlock()
	defer c.change(func() { c.isRunning = false })
	return c.inner.Serve(ctx, c.call)
}

func (c *Served) change(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
	c.changed.Broadcast()
}

// finish keeps the turn until all next functions have returned. The caller gets err, the interceptors' error, without that delay.
func (c *Served) finish(err error) {
	c.mu.Lock()
	if c.active > 0 && err != nil {
		c.mu.Unlock()
		c.Incoming().failEarly(err)
		c.mu.Lock()
	}
	defer c.mu.Unlock()
	for c.active > 0 {
		c.changed.Wait()
	}
	if c.panicked != nil {
		panic(c.panicked) // for the supervisor
	}
}

// An interception is one run of one interceptor.
type interception struct {
	*Served
	next      func(context.Context) error
	goroutine goroutine.Handle // that runs the interceptor

	open         int // calls of run that haven't returned
	isOver       bool
	hasSucceeded bool
	err          error // of the last call of next that has failed
}

// Intercept calls an interceptor with a guarded version of next. It returns nil only if next has.
func (c *Served) Intercept(next func(context.Context) error, interceptor func(next func(context.Context) error) error) (err error) {
	x := &interception{Served: c, next: next, goroutine: goroutine.Current()}
	hasReturned := false
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if x.isOver = true; !hasReturned || err != nil {
			return
		}
		for x.open > 0 {
			c.changed.Wait()
		}
		if !x.hasSucceeded {
			err = cmp.Or(x.err, errNoNext)
		}
	}()
	err = errcode.Safe(interceptor(x.run))
	hasReturned = true
	return err
}

// run is the next function that the interceptor gets.
func (x *interception) run(ctx context.Context) (err error) {
	if err := x.begin(ctx); err != nil {
		return err
	}
	err = errNextPanicked
	defer func() {
		var reason any
		if goroutine.Current() != x.goroutine { // No supervisor is above this frame.
			reason = recover()
		}
		if reason != nil {
			x.Incoming().e.Repeats.Error("a method panicked on an interceptor's goroutine", syncutil.PanicAttrs(reason)...)
		}
		x.change(func() {
			x.open--
			x.active--
			x.hasSucceeded, x.err = x.hasSucceeded || err == nil, err
			if x.panicked == nil {
				x.panicked = reason
			}
		})
	}()
	return x.next(ctx)
}

func (x *interception) begin(ctx context.Context) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	switch {
	case x.isOver:
		return errMethodOver
	case ctx == nil:
		return ErrNilContext
	}
	x.open++
	x.active++
	return nil
}
