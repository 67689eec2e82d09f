package activation

import (
	"context"
	"errors"

	"github.com/vatwork/vatwork/vat/kernel"
)

var errNested = errors.New("saved: nothing is written: the call comes from a keyed method, a message or a reminder, which can run again and " +
	"would repeat this write: let it use saved.Send, or give the call an idempotency key that is the same in each of its runs")

// RefuseNested is called before a write of the method with ctx. If its call is nested, that method fails, and the server is
// discarded: see capability.NestedHeader. An open function only borrows the call's context, so it may write.
func (a *Activation) RefuseNested(ctx context.Context) error {
	if !kernel.IsNested(methodOf(ctx).Context) || a.IsOpening() {
		return nil
	}
	// The caller may ignore the error, or have sent a one-way message.
	kernel.Of(a.Object.vat).Local.Repeats.Warn("a nested call's write was refused", "object", a.Object.host.Name(), "err", errNested)
	return a.Refuse(ctx, errNested)
}
