package saved

import (
	"context"
	"iter"

	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/vat/kernel"
)

// loop adapts an iteration that reads the store in pages, so that a method can write in its body.
//
// The iteration begins like any call of a method: after its earlier writes are on disk, so that it sees them, or with an error if
// they are held until the method returns. The requests for pages don't pass that gate again. They reveal nothing that the body
// has changed, and whether it may write must not depend on the number of pages.
func loop[T any](ctx context.Context, read func(context.Context) iter.Seq2[T, error]) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		if err := capability.PassGate(ctx); err != nil {
			var none T
			yield(none, err)
			return
		}
		read(context.WithValue(kernel.WithRerunnable(withoutKey(ctx), nil), capability.GateKey{}, nil))(yield)
	}
}
