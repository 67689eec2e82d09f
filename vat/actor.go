package vat

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vatwork/vatwork/actors/host"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/relay"
	"github.com/vatwork/vatwork/vat/ref"
)

// An Actor is an actor instance's handle to itself. It is the [Parent] of the actor's children, and starts its timers
// and monitors. All of these stop with the instance, and the handle has no effect afterwards. A durable object's
// instance lasts from its activation to its deactivation.
//
// An Actor is not a reference, and does not keep the actor alive: see [Self]. Its methods are safe for concurrent use.
// The zero Actor acts like the handle of an instance that has stopped.
type Actor struct{ scope *host.Scope }

// ActorOf returns the actor whose constructor, method or timer got ctx. It panics if ctx belongs to no actor.
func ActorOf(ctx context.Context) Actor {
	s := host.ScopeOf(ctx)
	if s == nil {
		panic("vat: ActorOf: the context is not that of a method of an object that Spawn has made")
	}
	return Actor{s}
}

var errZeroActor = errors.New("vat: the Actor is zero: use the one that the constructor got, or ActorOf")

func (a Actor) spawnIn() (*Vat, *host.Scope) { return a.Vat(), a.scope }

// Vat returns the actor's vat.
func (a Actor) Vat() *Vat {
	if a.scope == nil {
		return nil
	}
	return a.scope.Host().Owner().(*owner).vat
}

// Name returns the actor's path in Vat.Tree, such as object/match/board.
func (a Actor) Name() string {
	if a.scope == nil {
		return ""
	}
	return a.scope.Host().Name()
}

// Context returns a context that is canceled when the instance stops, for its goroutines. context.Cause says why.
func (a Actor) Context() context.Context {
	if a.scope == nil {
		ctx, cancel := context.WithCancelCause(context.Background())
		cancel(errZeroActor)
		return ctx
	}
	return a.scope
}

// Stop stops the actor once the current method has returned, so its caller still gets the results. Queued calls fail,
// and [Watch] reports reason, which may be nil. Use an [ErrorCode] if holders should recognize it. A method that has
// called [Go] no longer counts as the current one: its context is canceled.
//
// A worker of a pool restarts instead, and a durable object is deactivated.
func (a Actor) Stop(reason error) {
	if a.scope != nil {
		a.scope.Stop(reason)
	}
}

// Do runs f as if it were a method of the actor: after already queued calls, and while no method runs except those that
// have called Go. So a goroutine that a method has started can change the actor's state without a lock.
//
// Do does not wait for f. It reports false if the instance has stopped. If it stops before f starts, f does not run. A
// panic in f counts as one in a method.
//
// While 65,536 functions are queued, Do waits for room. If the actor starts no call for 10 seconds meanwhile, Do logs
// an error and reports false.
func (a Actor) Do(f func()) bool { return a.scope != nil && a.scope.Do(f) }

var errNoCallback = errors.New("vat: the function of a timer or monitor is nil")

// After runs f after d, like a method of the actor. Once cancel has returned, f does not begin, even if it is already
// queued. After fails if the instance has ended. Timers don't keep an actor alive: see [KeepAlive].
//
// A graceful stop waits for f once it has begun, so an endless f should call [GoUntilShutdown].
func (a Actor) After(d time.Duration, f func(ctx context.Context)) (cancel func(), err error) {
	switch {
	case a.scope == nil:
		return nil, errZeroActor
	case f == nil:
		return nil, errNoCallback
	}
	return a.scope.After(d, f)
}

// Every is like [Actor.After], but runs f once each period. Ticks don't pile up: those that are due while the previous
// one waits or runs are skipped.
func (a Actor) Every(period time.Duration, f func(ctx context.Context)) (cancel func(), err error) {
	switch {
	case a.scope == nil:
		return nil, errZeroActor
	case f == nil:
		return nil, errNoCallback
	case period <= 0:
		return nil, fmt.Errorf("vat: Every: the period is %v, and must be positive", period)
	}
	return a.scope.Every(period, f)
}

// Stop stops the actor that x refers to, with its children, and waits until it has shut down and its name is free. Its
// running methods are canceled, its queued calls fail, and [Watch] reports reason, which may be nil. The actor stops
// even if ctx is done first, as happens when the caller is a method of the actor or of a descendant.
//
// Only the program that hosts an actor can stop it: holding a reference isn't enough. For other programs, give the
// actor a method that calls [Actor.Stop]. Stopping an actor that has stopped is not an error. A durable object
// outlives a stop: given its [Self], Stop ends only the current instance, and does not wait.
func Stop[C ref.Kind](ctx context.Context, v *Vat, x C, reason error) error {
	h, err := actorAt(ctx, v, "Stop", x)
	if h == nil {
		return err
	}
	h.Stop(reason)
	if h.Err() == nil { // It is permanent.
		return nil
	}
	return awaitActor(ctx, h.Broken())
}

// Restart replaces the instance of the actor that x refers to, and waits until the new one is ready. Queued calls run
// on the new instance. Its siblings are not affected, and the restart does not count against the actor's policy. As
// with [Stop], the actor must be in this program.
func Restart[C ref.Kind](ctx context.Context, v *Vat, x C) error {
	h, err := actorAt(ctx, v, "Restart", x)
	if h == nil {
		return err
	}
	if err := awaitActor(ctx, h.Restart()); err != nil {
		return err
	}
	return h.Err()
}

func awaitActor(ctx context.Context, done <-chan struct{}) error {
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// actorAt returns the local actor that x leads to. It returns nil and no error for a durable object that is evicted.
func actorAt[C ref.Kind](ctx context.Context, v *Vat, function string, x C) (*host.Host, error) {
	if h := engine.RefIn(x).HostOf(); h != nil {
		return h, nil
	}
	r := engine.Keep(v.k.Local.Engine, x)
	defer r.Release()
	if err := r.Resolve(ctx); err != nil {
		return nil, fmt.Errorf("vat: %s: %w", function, err)
	}
	if h, isDurable := relay.DurableActorAt(r); isDurable {
		return h, nil
	}
	h := r.HostOf()
	if h == nil {
		return nil, fmt.Errorf("vat: %s: the reference does not lead straight to an actor of this program", function)
	}
	return h, nil
}
