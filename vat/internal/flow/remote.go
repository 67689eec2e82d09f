package flow

import (
	"cmp"
	"sync/atomic"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/capability/builtin"
	"github.com/vatwork/vatwork/internal/mailbox"
	"github.com/vatwork/vatwork/vat/internal/batch"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// remote is what a lane has learned about a receiver whose mailbox it can't see.
type remote struct {
	hasAsked     bool
	takesBatches bool
	batchSize    atomic.Int32
	isExact      atomic.Bool
	told         mailbox.Amount // the mailbox's limit; zero until the receiver has answered
	begun        atomic.Uint32  // turns of the receiver, by its latest answer

	roundTrip time.Duration // the shortest one, without time in the mailbox; 0 if unknown
	since     time.Time     // when count began
	count     int           // messages that have run since
	window    int           // see distanceWindow
}

// AskLimit is the method of vatnet.Serving that returns the limit of a mailbox.
var AskLimit = rpc.Method{Interface: builtin.Serving.ID(), Ordinal: 1}

// ask asks for the limit of the receiver's mailbox, and whether it takes batches. An empty batch asks the latter.
func (l *Lane) ask(receiver graph.Destination) {
	e := l.lanes.Driver
	l.hasAsked = true
	if l.peer == nil || l.peer.TellsMailboxLimits() {
		e.Put(receiver, AskLimit, nil, func(results capnp.Struct, _ error) turns.Task {
			l.tell(results.Uint64(0), results.Uint64(8))
			l.begun.Store(results.Uint32(16))
			l.updateLimit()
			return nil
		})
	}
	limits := e.Core.Limits()
	if session.BatchTarget(receiver) == nil || min(limits.CallBytes/16, limits.MessageBytes) < 2*batch.FullBytes {
		return
	}
	sentAt := time.Now()
	e.Put(receiver, batch.Deliver, nil, func(results capnp.Struct, err error) turns.Task {
		if err == nil {
			l.isExact.Store(batch.IsExact(results))
			l.takesBatches, l.since = true, time.Now()
			l.roundTrip = l.since.Sub(sentAt)
			l.updateLimit()
		}
		return nil
	})
}

// tell records the receiver's limit. 0 means the default.
func (r *remote) tell(count, bytes uint64) {
	r.told.Count = cmp.Or(int(min(count, 1<<30)), mailbox.DefaultCalls)
	r.told.Bytes = cmp.Or(int(min(bytes, 1<<30)), mailbox.DefaultBytes)
}

func (r *remote) measured(took time.Duration) { r.roundTrip = min(r.roundTrip, took) }

// distanceWindow returns how many messages must be in flight to keep a distant receiver busy: three times as many as it
// has lately run in one round trip. So the window grows with each round trip until the receiver is the bottleneck, and
// is of no consequence for one that is near, slow or stuck. A limit below the default is always exact.
func (r *remote) distanceWindow(limit int) int {
	if r.roundTrip == 0 || limit < mailbox.DefaultCalls {
		return 0
	}
	if elapsed := time.Since(r.since); elapsed >= r.roundTrip {
		r.window = int(3 * float64(r.count) * float64(r.roundTrip) / float64(elapsed))
		r.since, r.count = r.since.Add(elapsed), 0
	}
	return r.window
}

// Begun returns the receiver's latest known count of turns. Any goroutine may call it.
func (l *Lane) Begun() uint32 { return l.begun.Load() }

const progressTimeout = 2 * time.Second // how long a waiting sender waits to hear whether its receiver makes progress; beyond: it counts as none

// AskBegun updates Begun, and waits for that. Credit returns by the batch, so it says little about a slow receiver. to is
// called in a turn.
func (l *Lane) AskBegun(to func() graph.Destination) {
	if l.Local != nil {
		return
	}
	e, answered := l.lanes.Driver, make(chan struct{})
	e.Loop.Do(turns.Func(func() {
		r := RouteOf(to())
		if r.key() != l.key || l.peer == nil || !l.peer.TellsMailboxLimits() {
			close(answered)
			return
		}
		e.Put(r.Receiver, AskLimit, nil, func(results capnp.Struct, err error) turns.Task {
			if err == nil {
				l.begun.Store(results.Uint32(16))
			}
			close(answered)
			return nil
		})
	}))
	timeout := time.NewTimer(progressTimeout)
	defer timeout.Stop()
	select {
	case <-answered:
	case <-timeout.C:
	}
}
