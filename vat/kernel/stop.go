package kernel

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vatwork/vatwork/internal/base/osutil/machine"
	"github.com/vatwork/vatwork/internal/base/stop"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/shutdown"
	"github.com/vatwork/vatwork/vat/internal/topic"
)

// A Stop is a vat's stop sequence, with the methods that also need its engine.
type Stop struct {
	*shutdown.Sequence
	vat *Vat
}

// InitStop sets v.Stop. closeVat closes the vat, which ends closed. dropped counts the messages that it has dropped meanwhile.
func (v *Vat) InitStop(closed context.Context, closeVat func() error, dropped func() uint64) {
	v.Stop = Stop{vat: v, Sequence: shutdown.New(shutdown.Config{
		Engine: v.Local, Driver: v.Local.Driver, Supervisor: v.Supervisor, Close: closeVat, Closed: closed,
		HeldCalls: v.Relays.HeldWork, InFlight: v.Peers.InFlight, ProbeIdle: v.Peers.ProbeIdle, DroppedMessages: dropped,
		TopicFlush: topic.FlushTime,
	})}
	v.Local.SetStopper(v.Stop.Sequence)
}

// Abort closes the vat immediately: its sessions, its network and its goroutines. Calls in flight fail as disconnected. It doesn't wait
// for methods, including Shutdown, and doesn't report them. It is idempotent.
func (v *Vat) Abort() error { return v.Stop.Abort() }

// Run is vat.Vat.Shutdown with the additional steps of a node or a client. The stop can't wait for the method that is waiting for it.
func (q Stop) Run(ctx context.Context, plan stop.Plan) error {
	engine.IncomingOf(ctx).Excuse()
	q.ExcuseCaller()
	return q.Sequence.Run(ctx, plan)
}

// Within is Run for the Close methods. It logs work that was cut off, because a deferred Close drops its error. A negative grace
// period aborts the work without an error.
func (q Stop) Within(grace time.Duration, plan stop.Plan) error {
	logger := q.vat.Local.Logger
	if machine.HasCrashed(logger) {
		grace = -1
	}
	ctx, cancel := context.WithTimeout(context.Background(), grace)
	defer cancel()
	err := q.Run(ctx, plan)
	switch {
	case !errors.Is(err, context.DeadlineExceeded):
		return err
	case grace < 0:
		logger.Warn("calls in flight cut off", "err", err)
		return nil
	}
	logger.Warn("calls in flight cut off", "grace", grace, "err", err)
	return fmt.Errorf("vatwork: cut off after the grace period of %v: %w", grace, err)
}

// ExcuseCaller is called before a goroutine waits for the stop. If that goroutine runs a method or a function of Go,
// the stop no longer waits for it.
func (q Stop) ExcuseCaller() { q.vat.Local.ExcuseCaller(q.vat.Supervisor) }

// Go runs f on another goroutine, and calls done when f has returned or is excused.
func (q Stop) Go(f, done func()) { q.vat.Local.GoExcusable(f, done) }

// HasToken reports whether the method with ctx works for a stopping vat: its call has a drain token, or was made in
// this vat while it stops.
func (q Stop) HasToken(ctx context.Context) bool { return q.vat.Local.HasToken(ctx) }

// BeginHandover says that objects are moving to another node, until end is called. Meanwhile the calls of Shutdown
// methods have the token of a stop.Callback, even if the vat isn't stopping, so that they can take a bypass.
func (q Stop) BeginHandover() (end func()) { return q.vat.Local.BeginHandover() }
