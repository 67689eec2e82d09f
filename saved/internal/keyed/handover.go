package keyed

//lint:file-ignore SA1019 These names are deprecated only for other modules.

import (
	"context"
	"slices"
	"time"

	"github.com/vatwork/vatwork/internal/osutil/clock"
	"github.com/vatwork/vatwork/internal/syncutil"
	"github.com/vatwork/vatwork/saved/internal/lease"
	"github.com/vatwork/vatwork/vat"
)

// A slot can move to another node once its callers have left and its methods have returned. But a method may call another object in the same slot,
// and that call waits for the move, which waits for the method. So if the methods don't return soon, Leave lets the callers back in, and tries again.

// A phase says how far a slot has come on its way to another node. Only Leave and drain go back to serving.
type phase int

const (
	serving   phase = iota // All callers may enter, and reminders come.
	localOnly              // Callers from other vats have to leave: see drain.
	emptying               // All callers have to leave.
	ended                  // The slot has no objects any more.
)

// admits reports whether a caller may use the slot. isLocal is true for one in the slot's own vat.
func (p phase) admits(isLocal bool) bool { return p == serving || p == localOnly && isLocal }

// A shutdown ends methods with vat.GoUntilShutdown when their slot moves: see activation.Backend.
type shutdown struct {
	context.Context
	running context.Context // ends with those methods
	begin   context.CancelCauseFunc
}

// serve lets callers use the slot, at first or again.
func (x *slot) serve() {
	running, stop := context.WithCancelCause(context.Background())
	x.shutdown.Store(&shutdown{vat.WithShutdown(context.Background(), running), running, stop})
	x.mu.Lock()
	defer x.mu.Unlock()
	x.phase = serving
}

// advance begins a phase, unless the slot has come further already.
func (x *slot) advance(to phase) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.phase = max(x.phase, to)
	close(x.advanced)
	x.advanced = make(chan struct{})
}

// watchPhase returns the phase, and a channel that is closed when the slot advances.
func (x *slot) watchPhase() (phase, <-chan struct{}) {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.phase, x.advanced
}

// How long a slot that moves waits for something.
const (
	quietPatience   = 100 * time.Millisecond // for a moment without methods, before its callers leave
	callersPatience = 5 * time.Second        // for its callers to leave; lost ones are usually noticed sooner
	methodsPatience = 200 * time.Millisecond // for its methods, when the callers have left for the first time; it doubles
	returnPatience  = time.Second            // for its methods, while the callers are back
)

// Leave implements ownedSlot. It gives up on the methods after lease.Patience, unless the node is stopping: then the stop
// decides when their time is over.
func (x *slot) Leave() {
	go x.loseEarly()
	s, until := x.service, time.Now().Add(lease.Patience)
	s.awaitMethods(quietPatience, x)
	for patience := (clock.Backoff{First: methodsPatience, Max: lease.Patience, IsExact: true}); s.handover.Err() == nil; {
		x.dismissCallers()
		if s.isStopping.Load() { // The methods may take long, and their callbacks must not have to wait as long.
			patience.Reset()
		}
		if s.awaitMethods(patience.Next(), x) || x.Lost.Err() != nil || !s.isStopping.Load() && time.Until(until) <= lease.Patience/2 {
			break
		}
		x.serve()
		s.awaitMethods(returnPatience, x)
	}
	x.end(until)
}

// Abandon implements ownedSlot.
func (x *slot) Abandon() {
	x.Lose()
	x.end(time.Now().Add(lease.Patience))
}

// loseEarly ends the methods if the database is lost or the vat has closed: nobody would get their results.
func (x *slot) loseEarly() {
	select {
	case <-x.service.vat.Done():
	case <-x.Taken():
	case <-x.Lost.Done():
	}
	x.Lose()
}

// dismissCallers makes all callers leave, who first send the calls that are still on their way.
func (x *slot) dismissCallers() {
	x.advance(emptying)
	patience := callersPatience
	if x.service.slots.IsAlone() { // Only callers at this node can still reach the objects.
		patience /= 10
	}
	ctx, cancel := context.WithTimeout(x.service.handover, patience)
	defer cancel()
	x.awaitCallers(ctx, &x.remoteSessions, &x.localSessions)
}

// drain lets running methods end that call other objects of this node. It is needed when the service closes, and no other node
// takes these objects over. Callers from other vats leave first, so that no more methods begin. As in Leave, they come back
// for a while if the methods don't return, because those may be waiting for their callbacks.
func (s *Service) drain(all []*slot) {
	until := time.Now().Add(lease.Patience / 2)
	for s.handover.Err() == nil && (s.isStopping.Load() || time.Now().Before(until)) {
		ctx, cancel := context.WithTimeout(s.handover, callersPatience)
		for _, x := range all {
			x.advance(localOnly)
		}
		for _, x := range all {
			x.awaitCallers(ctx, &x.remoteSessions)
		}
		cancel()
		if s.awaitMethods(methodsPatience, all...) {
			return
		}
		for _, x := range all {
			x.serve()
		}
		s.awaitMethods(returnPatience, all...)
	}
}

// awaitCallers waits for the end of sessions whose callers have to leave. Then it ends the methods that last until a shutdown.
func (x *slot) awaitCallers(ctx context.Context, sessions ...*syncutil.Counter) {
	for _, open := range sessions {
		if !open.AwaitIdle(ctx) && x.service.handover.Err() == nil {
			x.service.Log.Warn("some callers have not noticed that their durable objects are moving", "slot", x.number)
		}
	}
	x.shutdown.Load().begin(lease.ErrElsewhere)
}

// childPoll is the time between two looks at the mailboxes of the objects' children.
const childPoll = 10 * time.Millisecond

// awaitMethods waits until all calls on the slots have returned, and the objects' children have emptied their mailboxes. It
// returns false if that takes longer than patience.
func (s *Service) awaitMethods(patience time.Duration, all ...*slot) bool {
	ctx, cancel := context.WithTimeout(s.handover, patience)
	defer cancel()
	for awaitOwnMethods(ctx, all) {
		if !slices.ContainsFunc(all, (*slot).hasBusyChild) && !slices.ContainsFunc(all, (*slot).IsBusy) {
			return true
		}
		if !clock.Sleep(ctx, childPoll) {
			break
		}
	}
	return false
}

func awaitOwnMethods(ctx context.Context, all []*slot) bool {
	for _, x := range all { // Only then does InTurn queue functions: a stop would wait for those behind a stuck timer.
		if x.IsBusy() && !x.Counter.AwaitIdle(ctx) {
			return false
		}
	}
	var queued syncutil.Counter // objects with calls that have not begun
	for _, x := range all {
		for _, o := range x.loaded() {
			queued.Begin()
			if !o.AfterQueued(queued.End) {
				queued.End()
			}
		}
	}
	for busy := &queued; busy.AwaitIdle(ctx); { // A method in one slot can call another slot that was idle before.
		i := slices.IndexFunc(all, (*slot).IsBusy)
		if i < 0 {
			return true
		}
		busy = &all[i].Counter
	}
	return false
}

func (x *slot) hasBusyChild() bool { return slices.ContainsFunc(x.loaded(), (*object).HasBusyChild) }

// end shuts down the objects, waits for their methods, and gives up the slot.
func (x *slot) end(until time.Time) {
	x.Finish()
	x.advance(ended)
	x.shutdown.Load().begin(lease.ErrElsewhere)
	if x.service.handover.Err() != nil { // The stop has waited for methods and callbacks for as long as it is going to.
		for _, o := range x.loaded() {
			o.Excuse()
			o.InterruptCallbacks()
		}
	}
	x.closeObjects()
	var err error
	select {
	case <-x.service.vat.Done(): // The node ends like a crash. Methods that ignore their contexts may take long.
		x.Lose()
		err = x.Close()
	default:
		ctx, cancel := x.service.deadline, func() {}
		if !x.service.isStopping.Load() {
			ctx, cancel = context.WithDeadline(ctx, until)
		}
		defer cancel()
		err = x.GiveUp(ctx, x.service.Log)
	}
	if err != nil {
		x.service.Log.Warn("another node has to wait for a shard of durable objects", "slot", x.number, "err", err)
	}
}
