package follow

import (
	"context"
	"sync"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/internal/core/builtin"
	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

// A Final is an error after which there will be no host any more. It ends a live reference.
type Final struct{ Err error }

func (e *Final) Error() string { return e.Err.Error() }
func (e *Final) Unwrap() error { return e.Err }

// missing is a method that no object has. Vats answer it on arrival, whereas capability.Barrier waits in the mailbox.
var missing = capnp.Method{InterfaceID: builtin.Watcher, MethodID: builtin.CycleOrdinal}

var askLimit = capnp.Method{InterfaceID: builtin.Serving, MethodID: builtin.LimitMethod}

// An OnStall decides whether to keep waiting for an object whose vat answers, but which has begun no call for the time of stalled.
type OnStall func(ctx context.Context, object ref.Ref, stalled time.Duration) (keepsWaiting bool)

// Begun returns a function that waits until the calls made on an object so far have begun, or ctx ends. It gives up on an
// object that is silent for the time of patience, or begins no call for that long. In the latter case, onStall can extend the wait
// by the same time, unless it is nil. The function reports whether the calls have begun or failed.
func Begun(ctx context.Context, object ref.Ref, patience time.Duration, onStall OnStall) (wait func() bool) {
	queued, cancel := context.WithCancel(ctx)
	answered := ref.Later(ref.Begin(queued, object, &capability.Barrier, capnp.ObjectSize{}, 0), func(ref.Reader) {})
	object = kernel.Copy(object)
	return func() bool {
		var watching sync.WaitGroup
		watching.Go(func() {
			defer cancel()
			awaitStall(queued, object, patience, onStall)
		})
		_ = answered() // The method is unimplemented.
		isAnswered := queued.Err() == nil
		cancel()
		watching.Wait()
		if isAnswered && onStall != nil {
			awaitHeld(ctx, object, patience, onStall)
		}
		object.Release()
		return isAnswered
	}
}

// awaitHeld is for the calls that have stepped out of the queue to wait for stream items, so that the barrier has passed them.
func awaitHeld(ctx context.Context, object ref.Ref, patience time.Duration, onStall OnStall) {
	for stalled, keepsWaiting := time.Duration(0), true; keepsWaiting; stalled += patience {
		period, cancel := withLimit(ctx, patience)
		keepsWaiting = onStall(period, object, stalled)
		if keepsWaiting {
			<-period.Done()
		}
		cancel()
	}
}

// awaitStall returns when Begun has to give up, or ctx ends.
func awaitStall(ctx context.Context, object ref.Ref, patience time.Duration, onStall OnStall) {
	var stalled time.Duration
	for last, isFirst := uint32(0), true; ctx.Err() == nil; isFirst = false {
		period, cancel := withLimit(ctx, patience)
		now, err := countBegun(period, object)
		if stalled += patience; isFirst || now != last {
			stalled = 0
		}
		isStuck := stalled > 0
		if isStuck && err == nil && onStall != nil {
			asking, cancel := withLimit(ctx, patience)
			isStuck = !onStall(asking, object, stalled)
			cancel()
		}
		if !isStuck {
			<-period.Done()
		}
		if cancel(); isStuck || err != nil {
			return
		}
		last = now
	}
}

// withLimit is like context.WithTimeout, but sets no deadline. Near one, the vat would make another call to ask why this one is late.
func withLimit(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	timer := time.AfterFunc(d, cancel)
	return ctx, func() {
		timer.Stop()
		cancel()
	}
}

// Withdraw fails this vat's calls and one-way messages with a route that an object has yet to begin, or only counts them. Stream
// items stay, and so do messages at a stopping vat. It returns how many calls and messages are left, or 0 if that vat doesn't answer.
func Withdraw(ctx context.Context, object ref.Ref, route uint32, onlyCounts bool) (count uint32) {
	c := ref.Begin(ctx, object, &capability.Withdraw, capability.WithdrawSize, 0)
	capability.WithdrawParams{Route: route, OnlyCounts: onlyCounts}.Write(c.Params().Raw())
	defer c.End()
	return c.Wait().Uint32(0)
}

// countBegun returns how many calls an object has begun.
func countBegun(ctx context.Context, object ref.Ref) (uint32, error) {
	c := ref.Begin(ctx, object, &askLimit, capnp.ObjectSize{}, 0)
	defer c.End()
	results := c.Wait()
	return vatnet.Serving_limit_Results(results.Raw()).Begun(), results.Err()
}

// Reaches reports whether a call with ctx reaches an object, however busy that is. It releases the reference.
func Reaches(ctx context.Context, object ref.Ref) bool {
	defer object.Release()
	return Probe(ctx, object) == nil
}

// Probe is like Reaches, but returns the reason, and borrows the reference.
func Probe(ctx context.Context, object ref.Ref) error {
	_, err := countBegun(ctx, object)
	return err
}

// Arrived waits until all calls on an object have arrived, or ctx ends. It releases the reference.
func Arrived(ctx context.Context, last ref.Ref) {
	// When the object refuses the method, all earlier calls have arrived.
	_ = ref.Run(ref.Begin(ctx, last, &missing, capnp.ObjectSize{}, 0))
	last.Release()
}
