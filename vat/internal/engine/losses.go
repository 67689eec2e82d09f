package engine

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/internal/errcode"
	"github.com/vatwork/vatwork/internal/lifecycle/stop"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// losses records the work that a graceful stop drops or refuses before its deadline, for its result.
type losses struct {
	dropped    atomic.Int64          // see CountDropped
	unsent     atomic.Int64          // see pageBacklog.CountDropped
	refusal    atomic.Pointer[error] // the first one of a callback's call
	companions sync.Map              // has the *session.Session of each peer that has been stopping at the same time
}

// IsEndedByStop reports whether a graceful stop is ending the subscription with ctx, and the subscriber still wants its values.
func IsEndedByStop(ctx context.Context) bool {
	m := IncomingOf(ctx)
	if m == nil || !m.e.IsDraining() {
		return false
	}
	m.mu.Lock()
	isLeft := m.isLeft // A reconnecting reference leaves a stopping host.
	m.mu.Unlock()
	return isLeft || m.Err() == nil
}

// CountDropped counts values that the subscription with ctx is about to drop, if IsEndedByStop.
func CountDropped(ctx context.Context, values int) {
	if IsEndedByStop(ctx) {
		IncomingOf(ctx).e.drain.dropped.Add(int64(values))
	}
}

func (*drain) noteError(c *Call, err error) { c.e.failed(Outgoing{c}, err) }

// failed records err, the error of c, if the stop has kept a callback's call from its receiver: that has stopped, with this
// vat or with a peer, or the call has waited in vain for a next host. Background calls that are made on its behalf, such as
// lookups, don't count: the next attempt may succeed.
func (e *Engine) failed(c Outgoing, err error) {
	if !c.HasCallbackToken() || e.Core.Drain.Phase() < stop.StoppingObjects || c.Declared() == stop.Background {
		return
	}
	l, host := &e.drain.losses, c.FailedAt()
	_, isCompanion := l.companions.Load(host)
	if errors.Is(err, rpc.ErrClosed) || isCompanion && exc.IsType(err, exc.Disconnected) || host == nil && errors.Is(err, context.DeadlineExceeded) {
		l.refusal.CompareAndSwap(nil, new(err))
	}
}

// NoteRefusal is like noteError, for a function that isn't sent because its private actor has stopped with err.
func NoteRefusal(h *actors.Host, err error) {
	if e := bindingOf(h).e; e.IsDraining() && errors.Is(err, rpc.ErrClosed) && e.drain.isInShutdown() {
		e.drain.refusal.CompareAndSwap(nil, new(fmt.Errorf("a function for %s: %w", h.Name(), err)))
	}
}

// Losses describes the recorded losses, or returns nil.
func (e *Engine) Losses() (err error) {
	if n := e.drain.dropped.Load(); n > 0 {
		err = fmt.Errorf("%d values of topics were dropped, because their subscribers had stalled: %w", n, rpc.ErrClosed)
	}
	if n := e.drain.unsent.Load(); n > 0 {
		err = errors.Join(err, fmt.Errorf("%d values for web pages were dropped, because the pages had stalled: %w", n, rpc.ErrClosed))
	}
	if first := e.drain.refusal.Load(); first != nil {
		err = errors.Join(err, errcode.Errorf("calls of Shutdown methods or callbacks were refused, such as %v: %w", *first, rpc.ErrClosed))
	}
	return err
}
