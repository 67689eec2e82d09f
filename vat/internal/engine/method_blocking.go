package engine

import (
	"context"
	"errors"
	"time"

	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// blockingTime is how long a method's wait for a revocation can delay the other callers of its object.
const blockingTime = 500 * time.Millisecond

var errBlocking = fault.ErrorOf(rpc.Disconnect(
	"the revocation isn't confirmed yet, and other calls wait for this object: try again, or call vat.Go first in order to wait"))

// AwaitRevocation calls wait, which can take 15 seconds after a fault. If ctx belongs to a method that still has its object's turn, the
// wait fails as disconnected once it keeps other calls from running. Letting those run instead would break the method's atomicity.
func AwaitRevocation(ctx context.Context, wait func(context.Context) error) error {
	m := IncomingOf(ctx)
	if m == nil || m.binding == nil || m.served.isTaken() || m.wentOn.Load() {
		return wait(ctx)
	}
	box := &m.at().box
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		for clock.Sleep(ctx, blockingTime) && !m.wentOn.Load() {
			if box.Counts().Queued > 0 {
				cancel(errBlocking)
			}
		}
	}()
	err := wait(ctx)
	if err != nil && context.Cause(ctx) == errBlocking {
		return blockingError{errBlocking, m}
	}
	return err
}

type blockingError struct {
	error
	method *Incoming
}

func (e blockingError) Unwrap() error { return e.error }

// WouldBlock reports whether err says that the method with ctx keeps other calls waiting. Another attempt in that method would, too.
func WouldBlock(ctx context.Context, err error) bool {
	e, is := errors.AsType[blockingError](err)
	return is && e.method == IncomingOf(ctx) && !e.method.wentOn.Load()
}
