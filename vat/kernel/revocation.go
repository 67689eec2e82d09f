package kernel

import (
	"context"

	"github.com/vatwork/vatwork/vat/internal/engine"
)

// AwaitRevocation calls wait, which waits for a revocation. It fails as disconnected once that keeps a method's object from serving
// its other callers.
func AwaitRevocation(ctx context.Context, wait func(context.Context) error) error {
	return engine.AwaitRevocation(ctx, wait)
}
