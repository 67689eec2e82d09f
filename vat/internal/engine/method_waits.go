package engine

import (
	"context"
	"time"

	"github.com/vatwork/vatwork/actors/host"
	"github.com/vatwork/vatwork/internal/base/goroutine"
)

// This file records what methods wait for. Deadlock detection and Active.WaitsFor read the records, and deadlock_waits.go
// finds the calls behind them.

const maxAwaited = 1024 // waits per method that deadlock detection follows; beyond: later ones are ignored

// A wait is the record of code that waits with a method's context.
type wait struct {
	method    *Incoming
	ctx       context.Context
	on        awaited
	goroutine goroutine.Handle // that waits; 0 if it is unknown
	job       *poolJob         // that counts the wait; may be nil
	isOfActor bool             // ctx is that of the method's actor, so the record counts only if it blocks the method.

	// The method's mutex guards these:
	next       *wait
	inCycleAt  time.Time // when a probe last found a cycle through the wait
	isFollowed bool      // Others may refer to the record, and to what it waits for.
	isOver     bool
}

// waitFor is where methods wait: it calls block, and records meanwhile that the method of ctx, if any, waits for on. It
// reports whether anybody has read the record, and so may still refer to on.
func waitFor(ctx context.Context, on awaited, block func()) (isFollowed bool) {
	var w *wait
	if m, isOfActor := waiterOf(ctx); m != nil {
		w = m.beginWait(ctx, on, goroutine.Current(), isOfActor)
		if c, isCall := on.(SentCall); m.binding != nil && !(isCall && c.isDirect) {
			m.at().LeaveReader() // The reader may hold the call's frame, or have to read its results.
		}
	}
	block()
	return w.end()
}

// untied returns a context that stands for ctx while the caller waits. A method's own goroutine can use the frame of its
// Message without tying it, because the frame is not reused before the method returns.
func untied(ctx context.Context) context.Context {
	if x, ok := ctx.(*Message); ok && x.isRunningHere() {
		return x.Params()
	}
	return ctx
}

// waiterOf returns the method that waits when code waits with ctx, or nil. isOfActor says that it is from holderOf.
func waiterOf(ctx context.Context) (m *Incoming, isOfActor bool) {
	if m = IncomingOf(ctx); m == nil {
		m = spawnerOf(ctx)
	}
	if m != nil {
		return m, false
	}
	return holderOf(ctx), true
}

// holderOf returns the method or callback that has the turn of the actor that ctx belongs to, or nil. A function of Actor.Do
// has no other context than that of its actor.
func holderOf(ctx context.Context) *Incoming {
	if b := actorOf(ctx); b != nil {
		return b.holder()
	}
	return nil
}

// beginWait adds a record to m, which may be nil. It may return nil. isOfActor says that m is from holderOf.
func (m *Incoming) beginWait(ctx context.Context, on awaited, g goroutine.Handle, isOfActor bool) *wait {
	if m == nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.waitCount == maxAwaited {
		return nil
	}
	w := new(wait)
	w.method, w.ctx, w.on, w.goroutine, w.isOfActor = m, ctx, on, g, isOfActor
	if j := m.job.Load(); j != nil && m.wentOn.Load() {
		w.job = j
		j.beginWait(on)
	}
	w.next, m.waits = m.waits, w
	m.waitCount++
	return w
}

// end removes w, which may be nil.
func (w *wait) end() (isFollowed bool) {
	if w == nil {
		return false
	}
	m := w.method
	m.mu.Lock()
	defer m.mu.Unlock()
	at := &m.waits
	for *at != w {
		at = &(*at).next
	}
	*at, w.next, w.isOver = w.next, nil, true
	m.waitCount--
	w.job.endWait(w.on)
	return w.isFollowed
}

// runsOn reports whether g runs the method of m.
func (m *Incoming) runsOn(g goroutine.Handle) bool { return runningOn.Of(g) == m }

// An awaited is a SentCall, a *promised, a *backlog, a *subscription or a *roomWait.
type awaited interface{ vat() *Engine }

// spawnerOf returns the method that spawns the actor whose constructor got ctx and is the caller, or nil.
func spawnerOf(ctx context.Context) *Incoming {
	if construction := host.ConstructionOf(ctx); construction != nil {
		if h := construction.Spawner(); h != nil {
			if m := bindingOf(h).holder(); m != nil && m.runsOn(goroutine.Current()) {
				return m
			}
		}
	}
	return nil
}
