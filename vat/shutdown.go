package vat

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/vatwork/vatwork/internal/lifecycle/stop"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// Shutdown stops the vat gracefully. It finishes the work that the vat has accepted: the calls in flight, in both
// directions, the contents of its mailboxes, the one-way messages that it has sent, and whatever these call or are called
// back by. Then it stops the actors, waits until peers have accepted the references that the vat handed off within the
// last Limits.Dial, closes the vat, and waits for the Shutdown methods of its objects.
//
// If ctx is done first, Shutdown closes the vat at once. If ctx has a deadline, the last tenth of the time, at most 5
// seconds, is reserved for stopping the actors. The result is nil only if all work has finished. Otherwise the error counts
// the work, including one-way messages whose peer was lost. If the time ran out, it wraps the cause of ctx.
//
// New calls from peers fail with [NotRun]. Timers begin until the accepted work is done, and one that has begun is work, too,
// as is a Shutdown method. After that, the calls of the program's goroutines fail with NotRun and [ErrClosed]. If ctx has no
// deadline, timers are canceled and reported 30 seconds after the accepted work. Shutdown does not wait for Watch, or for
// methods that use [GoUntilShutdown] in other vats.
func (v *Vat) Shutdown(ctx context.Context) error { return v.stop.Run(ctx, stop.Plan{}) }

// Run implements stop.Sequence.
func (q *stopSequence) Run(ctx context.Context, plan stop.Plan) error {
	v := q.vat
	engine.IncomingOf(ctx).Excuse()
	v.stop.ExcuseCaller()
	if plan.Unpublish == nil {
		plan.Unpublish = func() {}
	}
	s := &shutdown{Vat: v, plan: plan}
	work, cancel := withReserve(ctx)
	defer cancel()

	wasAborted, hadTime := v.stop.isAborted.Load(), ctx.Err() == nil
	s.withdraw(ctx, work)
	s.retire(work)
	unfinished := s.finishWork(work)
	if unfinished == nil && !wasAborted && v.stop.isAborted.Load() {
		unfinished = errAborted
	}
	unstopped := s.stopObjects(ctx, work, unfinished == nil)
	if s.lost > 0 && hadTime {
		lost := rpc.Disconnect("%d one-way messages may not have run, because their peers were lost", s.lost)
		unfinished = errors.Join(unfinished, fault.ErrorOf(lost))
	}
	if hadTime {
		unfinished = errors.Join(unfinished, s.canceled, v.local.Losses())
	}
	v.stop.advance(stop.Stopped)
	closeErr := v.Close()
	if ctx.Err() == nil {
		if late := v.local.AwaitShutdowns(ctx); late != nil {
			unstopped = errors.Join(unstopped, fmt.Errorf("the Shutdown method of an object still runs: %w", late))
		}
	}
	s.tasks.Wait()
	return errors.Join(s.withdrawn, unfinished, unstopped, closeErr)
}

var errAborted = fmt.Errorf("the vat was closed before it had finished its work: %w", context.Canceled)

// A shutdown is one run of the stop sequence.
type shutdown struct {
	*Vat
	plan         stop.Plan
	participants []stop.Participant
	tasks        sync.WaitGroup // They end soon after the vat has closed.
	withdrawn    error          // of Plan.Withdraw, which is one of them
	hasDeadline  bool
	workedAt     time.Time // when a survey last found accepted work
	canceled     error     // describes the callbacks that outlasted callbackTime
	lost         int       // see engine.Survey.Lost
	isCounted    bool      // leftover has counted the work, including messages that are lost later.
}

// withdraw is step 1: it stops attracting work. The vat still serves all calls, and its own have a drain token.
func (s *shutdown) withdraw(ctx, work context.Context) {
	deadline, hasDeadline := ctx.Deadline()
	s.workedAt, s.hasDeadline = time.Now(), hasDeadline
	if !hasDeadline {
		deadline = time.Now().Add(tokenLife)
	}
	s.participants = s.stop.begin(deadline, hasDeadline, s.plan)
	for _, p := range s.participants {
		p.Withdraw()
	}
	var steps []func()
	if s.plan.Withdraw != nil {
		steps = append(steps, func() { s.withdrawn = s.plan.Withdraw(work) })
	}
	waiting := work
	if work.Err() != nil { // Even without a grace period, a node says goodbye before it closes.
		waiting = context.WithoutCancel(work)
	}
	s.await(waiting, s.start(steps...), anyState)
}

func anyState(engine.Survey) bool { return true }

func isIdle(now engine.Survey) bool { return now.IsIdle }

// isRecalled reports whether the vat is idle, and no reconnecting reference can send it another call.
func (s *shutdown) isRecalled(now engine.Survey) bool {
	return now.IsIdle && s.stop.tokenCalls.open.Load() == 0
}

// retire is step 2: the vat serves all calls until those that it made without a token have returned, because their callbacks
// have none either. Then reconnecting references move away.
func (s *shutdown) retire(work context.Context) {
	serving, cancel := withReserve(work) // The references need time to leave, or they would lose calls.
	defer cancel()
	s.await(serving, nil, func(now engine.Survey) bool {
		if now.LacksTokens {
			s.local.Stop() // Methods that run until a shutdown may have made those calls.
		}
		return !now.LacksTokens
	})
	s.stop.advance(stop.Retiring)
	var steps []func()
	if s.plan.Retire != nil {
		steps = append(steps, func() { s.plan.Retire(work) })
	}
	s.await(work, s.start(steps...), func(engine.Survey) bool { return s.stop.anyCalls.open.Load() == 0 })
	s.local.Stop() // only now, so that subscribers try again at the next host
}

// finishWork is step 3: the vat finishes its accepted work, and stays for that of peers that are stopping, too. The error
// counts what is left when work is done.
func (s *shutdown) finishWork(work context.Context) error {
	s.stop.advance(stop.Finishing)
	early, cancel := withReserve(work)
	defer cancel()
	isDone := func(now engine.Survey) bool {
		s.stop.updateLatePasses(now, early.Err() == nil)
		return now.IsSettled && s.stop.anyCalls.open.Load() == 0
	}
	isSettled := s.await(early, nil, isDone)
	admitted := s.core.Drain.Admitted.Load()
	if !isSettled {
		s.await(work, nil, func(now engine.Survey) bool { return isDone(now) || now.IsIdle })
	}
	s.stop.advance(stop.Recalling)
	if s.await(work, nil, s.isRecalled) {
		return nil
	}
	defer s.local.Survey(s.supervisor, s.otherWork).CancelCallbacks() // so that their actors' Shutdown methods can run
	return s.leftover(work, admitted)
}

// start runs functions concurrently. The channel is closed when all have returned, and is nil if there are none.
func (s *shutdown) start(steps ...func()) <-chan struct{} {
	if len(steps) == 0 {
		return nil
	}
	done := make(chan struct{})
	s.tasks.Go(func() {
		defer close(done)
		var all sync.WaitGroup
		for _, step := range steps {
			all.Go(step)
		}
		all.Wait()
	})
	return done
}

// probeAfter is how long a step waits before it looks for the two causes that would last: a long-lived method that blocks
// its object, and a peer that hangs.
const probeAfter = time.Second

// await surveys the vat until step, which may be nil, is closed and isDone returns true, or until the vat has closed. It
// reports false if ctx is done first. The pause between surveys is a twentieth of the time so far.
func (s *shutdown) await(ctx context.Context, step <-chan struct{}, isDone func(engine.Survey) bool) bool {
	began, hasProbed := time.Now(), false
	for {
		now := s.local.Survey(s.supervisor, s.otherWork)
		if !s.isCounted {
			s.lost = now.Lost
		}
		if now.HasWork {
			s.workedAt = time.Now()
		} else if !s.hasDeadline && len(now.Callbacks) > 0 && time.Since(s.workedAt) >= callbackTime {
			s.canceled = fmt.Errorf("%v after the accepted work, %s: %w", callbackTime, now.DescribeCallbacks(), context.DeadlineExceeded)
			now.CancelCallbacks()
		}
		if step == nil && isDone(now) || s.ctx.Err() != nil {
			return true
		}
		if ctx.Err() != nil {
			return false
		}
		waited := time.Since(began)
		if waited >= probeAfter && !hasProbed && s.stop.Phase() >= stop.Retiring {
			hasProbed = true
			s.local.Stop()
			s.peers.ProbeIdle()
		}
		select {
		case <-step:
			step = nil
		case <-s.local.Emptied():
		case <-time.After(min(max(waited/20, time.Millisecond), probeAfter)):
		case <-ctx.Done():
		case <-s.ctx.Done():
		}
	}
}

// otherWork counts the work that neither mailboxes nor sessions have, in a turn.
func (s *shutdown) otherWork() (held engine.Held) {
	if !s.plan.AbortsOwnCalls {
		held = s.heldWork()
	}
	held.Count[stop.Work] += int(s.holds.Load())
	return held
}

// leftover returns an error that counts each unfinished call and message once, or nil if there is none. See
// Engine.Leftover for admitted.
func (s *shutdown) leftover(ctx context.Context, admitted uint64) error {
	var held engine.Count
	s.local.Loop.Run(func() { held = s.otherWork().Count })
	holds := int(s.holds.Load())
	texts := append([]string{s.peers.InFlight()}, s.local.Leftover(s.supervisor, admitted)...)
	texts = append(texts, s.local.Survey(s.supervisor, s.otherWork).DescribeCallbacks())
	if holds > 0 {
		texts = append(texts, fmt.Sprintf("%d calls of browsers or of Vat.Hold are in flight", holds))
	}
	if n := held.Awaited() - holds; n > 0 {
		texts = append(texts, fmt.Sprintf("%d calls were waiting for a host", n))
	}
	var errs []error
	for _, text := range texts {
		if text != "" {
			errs = append(errs, fmt.Errorf("%s: %w", text, context.Cause(ctx)))
		}
	}
	s.isCounted = len(errs) > 0
	return errors.Join(errs...)
}

const (
	callbackTime   = 30 * time.Second // how long timers and reminders may outlast the work in a Shutdown without a deadline; beyond: they are canceled
	maxStopReserve = 5 * time.Second  // the part of a graceful stop's time that is kept for Shutdown methods, at most a tenth; beyond: they may not finish
	tokenLife      = time.Hour        // how long a Shutdown without a deadline recognizes callbacks; beyond: they are refused
)

// withReserve returns a context that ends a little before the deadline of ctx.
func withReserve(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, deadline.Add(-min(time.Until(deadline)/10, maxStopReserve)))
}
