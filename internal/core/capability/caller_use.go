package capability

import (
	"context"
	"sync/atomic"
)

// A CallerUse records what a call with an idempotency key has asked about its caller. Its outcome may depend on the answers.
type CallerUse struct {
	Caller   atomic.Bool // vat.Caller was called
	Metadata atomic.Bool // vat.Metadata was called
}

type callerUseKey struct{}

// CallerUseOf returns the CallerUse of ctx, or nil.
func CallerUseOf(ctx context.Context) *CallerUse {
	use, _ := ctx.Value(callerUseKey{}).(*CallerUse)
	return use
}

// WithCallerUse returns ctx with a new CallerUse, which begins with what ctx has recorded so far.
func WithCallerUse(ctx context.Context) (context.Context, *CallerUse) {
	use := new(CallerUse)
	if outer := CallerUseOf(ctx); outer != nil {
		use.Caller.Store(outer.Caller.Load())
		use.Metadata.Store(outer.Metadata.Load())
	}
	return context.WithValue(ctx, callerUseKey{}, use), use
}
