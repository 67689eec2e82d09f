package driver

import (
	"context"
	"errors"
	"math/bits"
	"time"

	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// A lossWatch implements vat.Watch. It needs no goroutine, and belongs to the loop.
//
// It waits until its reference has resolved, and then calls Watched.untilBroken. Not every failure of that call is a
// loss: a peer may be busy, or its route may break after the reference has moved to another one. Then it calls again.
// It reports a refusal by Limits.Watches, because other watches may keep that room for good.
type lossWatch struct {
	e       *Driver
	ctx     context.Context
	report  func(error)
	watched Watched

	to     graph.Destination // held; nil once a weak watch is sent
	detour session.Detour    // of a weak watch that is sent
	isWeak bool

	promise *graph.Reference // that the watch waits for, or nil
	call    *watchCall       // nil unless one is open
	index   int              // in call.watches
	earlier string           // the reason of the latest failure that may have been only the route's

	retries int           // after refusals
	left    time.Duration // of the latest pause
}

// lossWatches holds the watches of a driver. It belongs to the loop.
type lossWatches struct {
	all      map[*lossWatch]struct{}
	calls    map[graph.Destination]*watchCall // the open ones, by the end of their route
	paused   []*lossWatch                     // the timer for retryWatches is set unless this is empty
	refusals uint
	isClosed bool
}

const (
	watchRetry    = time.Second
	maxWatchPause = 32 * time.Second // time between retries of a refused watch; beyond: the backoff stops growing
)

// WatchLoss starts a watch on to, in a turn, and takes ownership of to. report is called once, after a turn: with the
// reason of the loss, or with nil if ctx has ended or the vat has closed. It must not block. A weak watch doesn't keep
// its object alive.
//
// If this vat has no room for the watch, WatchLoss returns the refusal, and doesn't call report.
func (e *Driver) WatchLoss(ctx context.Context, to graph.Destination, isWeak bool, report func(error)) error {
	w := &lossWatch{e: e, ctx: ctx, report: report, to: to, isWeak: isWeak}
	if e.losses.all == nil {
		e.losses.all, e.losses.calls = map[*lossWatch]struct{}{}, map[graph.Destination]*watchCall{}
	}
	e.losses.all[w] = struct{}{}
	if e.losses.isClosed {
		w.end(nil)
		return nil
	}
	e.After(e.Watch(ctx, ctx.Done(), w))
	w.try()
	if w.call == nil {
		return nil
	}
	failure := w.call.response.Failure()
	if failure == nil || !session.IsBeyondWatches(failure) {
		return nil
	}
	w.report = func(error) {}
	w.end(nil)
	return fault.ErrorOf(failure)
}

// EndLossWatches ends all watches, and those that start later.
func (e *Driver) EndLossWatches() {
	e.Loop.Run(func() {
		e.losses.isClosed = true
		for w := range e.losses.all {
			w.end(nil)
		}
	})
}

// try sends the call, or waits until the reference has resolved.
func (w *lossWatch) try() {
	graph.PickUp(w.to)
	if promise, ok := graph.End(w.to).(*graph.Reference); ok {
		w.promise = promise
		promise.Watch(w)
		return
	}
	if w.endIfBroken() {
		return
	}
	w.join()
	if to := w.to; w.isWeak && w.call.response.Failure() == nil {
		w.to, w.detour = nil, session.DetourOf(to)
		to.Release()
	}
}

// Moved implements graph.Watcher.
func (w *lossWatch) Moved(*graph.Reference) {
	if w.promise != nil { // Otherwise w has ended while the promise was notifying others.
		w.promise = nil
		w.try()
	}
}

// endIfBroken ends w if this vat knows that the reference is broken.
func (w *lossWatch) endIfBroken() bool {
	broken, isBroken := graph.End(w.to).(*graph.Broken)
	if isBroken {
		w.end(broken.Err)
	}
	return isBroken
}

// returned handles the end of the call that w has left. failure may be nil.
func (w *lossWatch) returned(failure *rpc.Exception) {
	if w.to == nil {
		w.to = w.detour.Hold()
	}
	switch {
	case failure == nil:
		w.end(nil)
	case failure.Type == rpc.NotImplemented: // An object of this vat doesn't know watches, and is never lost.
	case w.to == nil:
		w.end(failure)
	case session.IsRefusedWatch(failure) && !session.IsBeyondWatches(failure) && !session.HasEnded(w.to):
		w.retryLater(failure)
	case session.IsLostRoute(failure) && failure.Reason != w.earlier: // A real loss fails in the same way again.
		w.earlier = failure.Reason
		w.try()
	default:
		w.end(failure)
	}
}

func (w *lossWatch) retryLater(refusal error) {
	all := &w.e.losses
	if w.retries == 0 {
		if all.refusals++; bits.OnesCount(all.refusals) == 1 {
			w.e.Logger.Warn("a watch was refused, and waits for room", "err", refusal, "count", all.refusals)
		}
	}
	w.left = clock.Backoff{First: watchRetry, Max: maxWatchPause, IsExact: true}.At(w.retries)
	w.retries++
	if len(all.paused) == 0 {
		w.e.retryWatchesLater()
	}
	all.paused = append(all.paused, w)
}

// retryWatchesLater has the jitter for all watches of the vat, so that they keep their order.
func (e *Driver) retryWatchesLater() {
	pause := clock.Backoff{First: watchRetry, Max: watchRetry}.At(0)
	time.AfterFunc(pause, func() { e.Loop.Do(turns.Func(e.retryWatches)) })
}

func (e *Driver) retryWatches() {
	var waiting []*lossWatch
	for _, w := range e.losses.paused {
		switch w.left -= watchRetry; {
		case w.to == nil: // It has ended.
		case session.HasEnded(w.to) || w.left <= 0 && session.HasRoomForWatch(w.to):
			w.try()
		default:
			waiting = append(waiting, w)
		}
	}
	if e.losses.paused = waiting; len(waiting) > 0 {
		e.retryWatchesLater()
	}
}

// end reports err, which may be nil, unless w has ended before.
func (w *lossWatch) end(err error) {
	e := w.e
	if _, isActive := e.losses.all[w]; !isActive {
		return
	}
	delete(e.losses.all, w)
	if w.ctx.Err() != nil || errors.Is(err, rpc.ErrClosed) && e.stopping.Err() != nil {
		err = nil
	} else if err != nil {
		err = fault.ErrorOf(err)
	}
	e.After(turns.Func(func() { w.report(err) }))
	e.After(e.Unwatch(w))
	promise, to := w.promise, w.to
	w.promise, w.to = nil, nil
	if promise != nil {
		promise.Unwatch(w)
	}
	w.leave()
	if to != nil {
		to.Release()
	}
}

// Watched implements Waiter.
func (w *lossWatch) Watched() *Watched { return &w.watched }

// GiveUp implements Waiter.
func (w *lossWatch) GiveUp() { w.end(nil) }

// Ask implements Waiter. Nothing delays a watch.
func (w *lossWatch) Ask() {}
