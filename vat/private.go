package vat

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/server"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/vat/internal/engine"
)

// A Private is the handle of an actor whose state is a plain Go value of type T. Call it with [Ask] and [Tell]. The
// handle is not a reference: it can't be sent to another vat, and needs no release. It stays valid when the actor
// restarts. Handles are comparable, and safe for concurrent use.
type Private[T any] struct{ owner *owner }

// SpawnPrivate is like [SpawnActor], for an actor that only this program calls. It needs no schema. construct returns
// the state, usually a pointer to a struct, now and after each restart:
//
//	c, err := vat.SpawnPrivate(v, func(context.Context, vat.Actor) (*counter, error) { return new(counter), nil })
//
// The actor lives until it is stopped, its parent's instance stops or its policy gives up, as with [KeepAlive].
// Interceptors and call hooks don't see its calls.
func SpawnPrivate[T any](parent Parent, construct func(ctx context.Context, self Actor) (T, error),
	opts ...SpawnOption) (Private[T], error) {
	if construct == nil {
		return Private[T]{}, errors.New("vat: SpawnPrivate: construct is nil: give it a function that makes the state")
	}
	p := &producer[T]{owner: &owner{isPrivate: true}, methods: privateMethods[T], construct: construct}
	r, err := p.spawn(parent, append(slices.Clip(opts), func(cfg *actors.HostConfig) { cfg.KeepsAlive, cfg.WithoutCall = true, true }))
	if err != nil {
		return Private[T]{}, err
	}
	r.Release()
	return Private[T]{p.owner}, nil
}

// PrivateSelf returns the handle of the private actor whose constructor, call or timer got ctx. It panics if ctx belongs
// to no such actor. If T is not the type of its state, calls through the handle fail.
func PrivateSelf[T any](ctx context.Context) Private[T] {
	if s := actors.ScopeOf(ctx); s != nil {
		if o, ok := s.Host().Owner().(*owner); ok && o.isPrivate {
			return Private[T]{o}
		}
	}
	panic("vat: PrivateSelf: the context is not that of an actor that SpawnPrivate has made")
}

// Ask runs f as a method of the actor, and returns its results. f is a closure, or a method expression:
//
//	n, err := vat.Ask(ctx, c, (*counter).Next)
//
// f gets the current state, and the context of a method, which has the deadline of ctx and is canceled with it. If ctx
// is done first, Ask returns at once, and f doesn't start. If f panics, Ask fails, and the actor restarts. Arguments and
// results are not copied, so don't return anything that the actor goes on changing.
func Ask[T, R any](ctx context.Context, p Private[T], f func(T, context.Context) (R, error)) (none R, _ error) {
	if f == nil {
		return none, errNoFunction
	}
	var result R
	var hasEnded atomic.Bool
	done := make(chan error, 1)
	err := p.send(ctx, &askMethod, &privateCall[T]{
		caller: ctx,
		f: func(state T, ctx context.Context) (err error) {
			defer hasEnded.Store(true)
			result, err = f(state, ctx)
			return err
		},
		done: func(err error) { done <- err },
	})
	if err != nil {
		return none, err
	}
	select {
	case err = <-done:
	case <-ctx.Done():
		return none, engine.CallerError(ctx)
	case <-p.owner.host.Broken():
		if !hasEnded.Load() { // f has not begun, or ignores its context.
			return none, p.owner.host.Err()
		}
		err = <-done
	}
	return result, err
}

// Tell is like [Ask], but returns once f is in the mailbox. An error means that f will not run: the actor has stopped,
// its mailbox is full, or ctx is done. f is not canceled with ctx. If it fails or can't run later, that is a [DeadLetter].
func Tell[T any](ctx context.Context, p Private[T], f func(T, context.Context) error) error {
	if f == nil {
		return errNoFunction
	}
	return p.send(ctx, &tellMethod, &privateCall[T]{f: f, done: func(err error) {
		if err != nil {
			p.owner.vat.deadLetter(tellMethod, fmt.Errorf("vat.Tell to %s: %w", p.owner.host.Name(), err))
		}
	}})
}

// Stop stops the actor and waits for that, as the function [Stop] does.
func (p Private[T]) Stop(ctx context.Context, reason error) error {
	if p.owner == nil {
		return errZeroPrivate
	}
	p.owner.host.Stop(reason)
	return awaitActor(ctx, p.owner.host.Broken())
}

// Monitor runs f like a method of the actor self when p has stopped, as the function [Monitor] does.
func (p Private[T]) Monitor(self Actor, f func(ctx context.Context, reason error)) (cancel func(), err error) {
	if p.owner == nil {
		return nil, errZeroPrivate
	}
	return monitor(self, f, func(ctx context.Context, lost func(error)) {
		go func() {
			select {
			case <-p.owner.host.Broken():
				lost(p.owner.host.Err())
			case <-ctx.Done():
			}
		}()
	})
}

var (
	errZeroPrivate = errors.New("vat: the Private is zero: use the one that SpawnPrivate returned")
	errNoFunction  = errors.New("vat: the function of Ask or Tell is nil")

	// These stand for the calls on private actors, in logs and in the tree.
	askMethod  = capnp.Method{InterfaceName: "vat", MethodName: "Ask", MethodID: 0}
	tellMethod = capnp.Method{InterfaceName: "vat", MethodName: "Tell", MethodID: 1}
)

// send checks that c can be delivered, and queues it.
func (p Private[T]) send(ctx context.Context, m *capnp.Method, c *privateCall[T]) error {
	if p.owner == nil {
		return errZeroPrivate
	}
	h := p.owner.host
	if ctx.Err() != nil {
		return engine.CallerError(ctx)
	}
	if err := h.Err(); err != nil {
		return err
	}
	if waiting := actors.ConstructionOf(ctx); c.caller != nil && waiting != nil && waiting.Blocks(h) {
		return fmt.Errorf("%w: %s can't serve before the constructor that asks it has returned: use vat.Tell", Deadlock, h.Name())
	}
	return queuePrivate(h, m, func(turn context.Context) error { return c.run(turn, h, m) }, c.done)
}

// queuePrivate adds a call to the mailbox of h, unless that is full. run gets the context of a method when the call's
// turn comes, even if h has stopped by then. done gets its error, once the call has left the mailbox.
func queuePrivate(h *actors.Host, m *capnp.Method, run func(turn context.Context) error, done func(error)) error {
	if err := h.Admit(0); err != nil {
		return err
	}
	h.Queue().(interface {
		DoAs(*capnp.Method, func(context.Context))
	}).DoAs(m, func(turn context.Context) {
		err := errExited
		defer func() {
			h.Answered(0)
			done(err)
		}()
		err = run(turn)
	})
	return nil
}

var errExited = errors.New("the function called runtime.Goexit")

// A privateCall is a call of Ask or Tell. It is the context that takes the function through Host.Call, to the instance.
type privateCall[T any] struct {
	context.Context                 // for f; set by run
	turn            context.Context // set by run
	caller          context.Context // nil for Tell
	f               func(T, context.Context) error
	done            func(error)
}

// run calls f on the current instance, unless the caller has given up.
func (c *privateCall[T]) run(turn context.Context, h *actors.Host, m *capnp.Method) error {
	c.Context, c.turn = turn, turn
	if c.caller != nil && c.caller.Done() != nil {
		if c.caller.Err() != nil {
			return engine.CallerError(c.caller)
		}
		if deadline, ok := c.caller.Deadline(); ok {
			ctx, cancel := context.WithDeadline(turn, deadline)
			defer cancel()
			c.Context = ctx
		}
		ctx, cancel := context.WithCancelCause(c.Context)
		defer cancel(ErrReturned)
		defer context.AfterFunc(c.caller, func() { cancel(context.Cause(c.caller)) })()
		c.Context = ctx
	}
	return h.Call(c, *m)
}

// Begins implements actors.Beginner.
func (c *privateCall[T]) Begins(on *actors.Instance) { c.turn.(actors.Beginner).Begins(on) }

// privateMethods adds the methods that run the functions of Ask and Tell on state.
func privateMethods[T any](all []server.Method, state T) []server.Method {
	run := func(ctx context.Context, _ *server.Call) error {
		c, ok := ctx.(*privateCall[T])
		if !ok { // The call came through Self, or through PrivateSelf with another type.
			return capnp.Unimplemented(fmt.Sprintf("the actor can only be called through a %T", Private[T]{}))
		}
		return c.f(state, c.Context)
	}
	return append(all, server.Method{Method: askMethod, Impl: run}, server.Method{Method: tellMethod, Impl: run})
}
