package follow

import (
	"context"
	"math"
	"sync"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/server"

	"github.com/vatwork/vatwork/internal/api/directoryapi"
	"github.com/vatwork/vatwork/internal/base/stop"
	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/internal/core/capability"
)

// A Final is an error after which there will be no host any more. It ends a live reference.
type Final struct{ Err error }

func (e *Final) Error() string { return e.Err.Error() }
func (e *Final) Unwrap() error { return e.Err }

// missing is a method that no object has.
var missing = capnp.Method{InterfaceID: directoryapi.WatcherMethods(nil, nil)[0].InterfaceID, MethodID: math.MaxUint16}

// queued is another one. Vats answer missing on arrival, but this one waits in the mailbox.
var queued = capability.Barrier

var askLimit = capnp.Method{InterfaceID: capability.Serving.ID(), MethodID: capability.LimitMethod}

var left = capnp.Method{InterfaceID: capability.LeftID, MethodName: "left"}

// An object that is busy must not delay the stop of its caller's vat.
func init() {
	stop.Declare(stop.Background, []server.Method{{Method: missing}, {Method: queued}, {Method: left}}, missing.MethodName, queued.MethodName, left.MethodName)
	stop.DeclareID(stop.Background, capability.Withdraw.InterfaceID, capability.Withdraw.MethodID)
}

// An OnStall decides whether to keep waiting for an object whose vat answers, but which has begun no call for the time of stalled.
type OnStall func(ctx context.Context, object capnp.Client, stalled time.Duration) (keepsWaiting bool)

// Begun returns a function that waits until the calls made on an object so far have begun, or ctx ends. It gives up on an
// object that is silent for the time of patience, or begins no call for that long. In the latter case, onStall can extend the wait
// by the same time, unless it is nil. The function reports whether the calls have begun or failed.
func Begun(ctx context.Context, object capnp.Client, patience time.Duration, onStall OnStall) (wait func() bool) {
	ctx, cancel := context.WithCancel(ctx)
	answer, release := object.SendCall(ctx, capnp.Send{Method: queued})
	object = object.AddRef()
	return func() bool {
		var watching sync.WaitGroup
		watching.Go(func() {
			defer cancel()
			awaitStall(ctx, object, patience, onStall)
		})
		<-answer.Done()
		isAnswered := ctx.Err() == nil
		cancel()
		watching.Wait()
		release()
		object.Release()
		return isAnswered
	}
}

// awaitStall returns when Begun has to give up, or ctx ends.
func awaitStall(ctx context.Context, object capnp.Client, patience time.Duration, onStall OnStall) {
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
func Withdraw(ctx context.Context, object capnp.Client, route uint32, onlyCounts bool) (count uint32) {
	p := capability.WithdrawParams{Route: route, OnlyCounts: onlyCounts}
	answer, release := object.SendCall(ctx, capnp.Send{Method: capability.Withdraw, ArgsSize: capability.WithdrawSize, PlaceArgs: p.Write})
	defer release()
	results, _ := answer.Struct()
	return results.Uint32(0)
}

// countBegun returns how many calls an object has begun.
func countBegun(ctx context.Context, object capnp.Client) (uint32, error) {
	answer, release := object.SendCall(ctx, capnp.Send{Method: askLimit})
	defer release()
	results, err := answer.Struct()
	return vatnet.Serving_limit_Results(results).Begun(), err
}

// Reaches reports whether a call with ctx reaches an object, however busy that is. It releases the client.
func Reaches(ctx context.Context, object capnp.Client) bool {
	defer object.Release()
	return Probe(ctx, object) == nil
}

// Probe is like Reaches, but returns the reason, and borrows the client.
func Probe(ctx context.Context, object capnp.Client) error {
	_, err := countBegun(ctx, object)
	return err
}

// ProbedKey marks a reconnecting reference in its client's metadata: names.Ready has to Probe it, because it reports no connections.
type ProbedKey struct{}

// Arrived waits until all calls on an object have arrived, or ctx ends. It releases the client.
func Arrived(ctx context.Context, last capnp.Client) {
	// When the object refuses the method, all earlier calls have arrived.
	answer, release := last.SendCall(ctx, capnp.Send{Method: missing})
	<-answer.Done()
	release()
	last.Release()
}
