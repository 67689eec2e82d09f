package vat

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/internal/capability"
	"github.com/vatwork/vatwork/internal/lifecycle/stop"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/flow"
	"github.com/vatwork/vatwork/vat/internal/peers"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// Shutdown stops the vat gracefully. It finishes the work that the vat has accepted: the calls in flight, in both
// directions, the contents of its mailboxes, the one-way messages that it has sent, and whatever these call or are called
// back by. Then it stops the actors, waits until peers have accepted the references that the vat handed off within the
// last Limits.Dial, closes the vat, and waits for the Shutdown methods of its objects.
//
// If ctx is done first, Shutdown closes the vat at once. If ctx has a deadline, the last tenth of the time, at most 5
// seconds, is reserved for stopping the actors. The result is nil only if nothing was cut off. Otherwise the error counts
// the work, including one-way messages whose peer was lost. If the time ran out, it wraps the cause of ctx.
//
// New calls from peers fail with [NotRun]. Timers and the program's goroutines keep running and calling until the accepted
// work is done, and their later calls fail with NotRun and [ErrClosed]. Shutdown does not wait for Watch, or for methods
// that use [GoUntilShutdown] in other vats.
func (v *Vat) Shutdown(ctx context.Context) error {
	if m := engine.IncomingOf(ctx); m != nil {
		m.Excuse()
	}
	v.stop.ExcuseCaller()
	s := &shutdown{Vat: v, plan: stop.PlanOf(ctx)} // Nodes and clients add their steps with the plan.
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
	v.stop.isOver.Store(true)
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
	lost         int            // see engine.Survey.Lost
	isCounted    bool           // leftover has counted the work, including messages that are lost later.
}

// withdraw is step 1: it stops attracting work. The vat still serves all calls, and its own have a drain token.
func (s *shutdown) withdraw(ctx, work context.Context) {
	deadline, hasDeadline := ctx.Deadline()
	if !hasDeadline {
		deadline = time.Now().Add(tokenLife)
	}
	s.local.BeginDrain(engine.DrainConfig{
		Deadline: deadline, CallbackTime: min(time.Until(deadline)/4, maxCallbackTime), AbortsOwnCalls: s.plan.AbortsOwnCalls,
		IsBackground: isBackground, IsUrgent: isUrgent, IsReminder: isReminder, Refusal: peers.ErrShutdown,
	})
	s.participants = s.stop.begin()
	for _, p := range s.participants {
		p.Withdraw()
	}
	var steps []func()
	if s.plan.Withdraw != nil {
		steps = append(steps, func() { s.withdrawn = s.plan.Withdraw(work) })
	}
	if work.Err() != nil { // Even without a grace period, a node says goodbye before it closes.
		work = context.WithoutCancel(work)
	}
	s.await(work, s.start(steps...), func(engine.Survey) bool { return true })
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
	s.stop.recall(anyCalls)
	var steps []func()
	if s.plan.Retire != nil {
		steps = append(steps, func() { s.plan.Retire(work) })
	}
	s.await(work, s.start(steps...), func(engine.Survey) bool { return s.stop.passes(anyCalls) == 0 })
	s.local.Stop() // only now, so that subscribers try again at the next host
}

// finishWork is step 3: the vat finishes its accepted work, and stays for that of peers that are stopping, too. The error
// counts what is left when work is done.
func (s *shutdown) finishWork(work context.Context) error {
	s.local.Finish()
	early, cancel := withReserve(work)
	defer cancel()
	isDone := func(now engine.Survey) bool {
		s.stop.updateLatePasses(now, early.Err() == nil)
		return now.IsSettled && s.stop.passes(anyCalls) == 0
	}
	if !s.await(early, nil, isDone) {
		s.await(work, nil, func(now engine.Survey) bool { return isDone(now) || now.IsIdle })
	}
	s.stop.recall(tokenCalls)
	if s.await(work, nil, func(now engine.Survey) bool { return now.IsIdle && s.stop.passes(tokenCalls) == 0 }) {
		return nil
	}
	return s.leftover(work)
}

// stopObjects is step 4: it stops the durable objects and the actors, delivers their last messages, and waits for handoffs.
// Those come last, because a silent peer can use up ctx.
func (s *shutdown) stopObjects(ctx, work context.Context, wasIdle bool) error {
	s.local.Loop.Run(s.core.RefuseSessions)
	dropped := s.dead.closed.Load()
	deactivated, isLate := s.stopParticipants(ctx, work)
	err := s.stopActors(ctx)
	isDone := s.await(ctx, deactivated, func(now engine.Survey) bool { return now.IsIdle && !s.hasIntroductions() })
	switch dropped = s.dead.closed.Load() - dropped; {
	case !wasIdle: // The work that is left has been counted.
	case !isDone:
		err = errors.Join(err, s.leftover(ctx))
	case dropped > 0:
		err = errors.Join(err, fmt.Errorf("%d one-way messages were sent to actors that had stopped: %w", dropped, ErrClosed))
	}
	if err == nil && wasIdle && isLate() { // Otherwise the cause has been counted.
		err = fmt.Errorf("durable objects were still waiting for their database: %w", context.Cause(ctx))
	}
	return err
}

// stopParticipants deactivates the durable objects. Their Shutdown methods may call actors, so it waits for them and their
// messages, but not into the time that is reserved for the actors. isLate reports whether they have used up ctx.
func (s *shutdown) stopParticipants(ctx, work context.Context) (done <-chan struct{}, isLate func() bool) {
	var steps []func()
	var inTime atomic.Int32
	for _, p := range s.participants {
		steps = append(steps, func() {
			if p.Stop(ctx); ctx.Err() == nil {
				inTime.Add(1)
			}
		})
	}
	hadTime := ctx.Err() == nil
	if len(steps) > 0 {
		s.local.AdmitShutdowns(true)
		done = s.start(steps...)
		s.await(work, done, func(engine.Survey) bool { return true })
		s.local.AdmitShutdowns(false)
		s.await(work, nil, func(now engine.Survey) bool { return now.IsIdle })
	}
	return done, func() bool { return hadTime && ctx.Err() != nil && int(inTime.Load()) < len(steps) }
}

// stopActors stops the actors, and releases the published objects. It waits for their Shutdown methods.
func (s *shutdown) stopActors(ctx context.Context) error {
	s.local.AdmitShutdowns(true)
	defer s.local.AdmitShutdowns(false)
	s.plan.Unpublish()
	stopped := make(chan struct{})
	s.supervisor.Close(errClosing, func() { close(stopped) })
	isInTime := ctx.Err() == nil
	select {
	case <-stopped:
		plain, cancel := withReserve(ctx)
		defer cancel()
		_ = s.local.AwaitShutdowns(plain) // Shutdown waits again, and reports them.
		return s.awaitOverdue(ctx)
	case <-ctx.Done():
	}
	left := s.supervisor.Hosts()
	if len(left) == 0 || !isInTime {
		return nil
	}
	last := left[len(left)-1]
	return fmt.Errorf("%d actors have not stopped, such as %s: %w", len(left), cmp.Or(last.Holdup(), last.Name()), context.Cause(ctx))
}

// awaitOverdue waits for the Shutdown methods that their actors have given up on. Without a deadline, Policy.StopTimeout is
// the only bound, so it just counts them.
func (s *shutdown) awaitOverdue(ctx context.Context) error {
	if _, hasDeadline := ctx.Deadline(); hasDeadline && s.local.OverdueShutdowns() > 0 {
		s.await(ctx, nil, func(engine.Survey) bool { return s.local.OverdueShutdowns() == 0 })
	}
	if n := s.local.OverdueShutdowns(); n > 0 {
		return fmt.Errorf("the Shutdown methods of %d actors have not returned: %w", n, cmp.Or(context.Cause(ctx), context.DeadlineExceeded))
	}
	return nil
}

func (s *shutdown) hasIntroductions() (has bool) {
	s.local.Loop.Run(func() { has = s.core.HasIntroductions() })
	return has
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
		if step == nil && isDone(now) || s.ctx.Err() != nil {
			return true
		}
		if ctx.Err() != nil {
			return false
		}
		waited := time.Since(began)
		if waited >= probeAfter && !hasProbed && s.stop.hasRecalled() {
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
func (s *shutdown) otherWork() (n engine.Count) {
	if !s.plan.AbortsOwnCalls {
		n = s.heldWork()
	}
	n.Add(nil, int(s.holds.Load()))
	return n
}

// leftover returns an error that counts each unfinished call and message once, or nil if there is none.
func (s *shutdown) leftover(ctx context.Context) error {
	var held engine.Count
	s.local.Loop.Run(func() { held = s.otherWork() })
	holds := int(s.holds.Load())
	texts := append([]string{s.peers.InFlight()}, s.local.Leftover(s.supervisor)...)
	if holds > 0 {
		texts = append(texts, fmt.Sprintf("%d calls of browsers or of Vat.Hold are in flight", holds))
	}
	if held.All > holds {
		texts = append(texts, fmt.Sprintf("%d calls were waiting for a host", held.All-holds))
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

// isBackground reports whether calls of m are housekeeping, which a stop serves but doesn't wait for.
func isBackground(m rpc.Method) bool {
	return m.Interface == capability.Watched.ID() || m == rpc.DrainStatus || m == flow.AskLimit || stop.IsBackground(m.Interface, m.Ordinal)
}

func isUrgent(m rpc.Method) bool { return stop.IsUrgent(m.Interface, m.Ordinal) }

func isReminder(m rpc.Method) bool { return stop.IsReminder(m.Interface, m.Ordinal) }

const (
	maxCallbackTime = 30 * time.Second // how long a graceful stop waits for timers and reminders that run without making a call, at most a quarter of its time; beyond: they are canceled
	maxStopReserve  = 5 * time.Second  // the part of a graceful stop's time that is kept for Shutdown methods, at most a tenth; beyond: they may not finish
	tokenLife       = time.Hour        // how long a Shutdown without a deadline recognizes callbacks; beyond: they are refused
)

// withReserve returns a context that ends a little before the deadline of ctx.
func withReserve(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, deadline.Add(-min(time.Until(deadline)/10, maxStopReserve)))
}
