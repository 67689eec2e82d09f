package kernel

import (
	"context"

	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/engine"
)

// WithRerunnable returns a context whose calls belong to a method that the runtime may run again, or with nil to none.
func WithRerunnable(ctx context.Context, method capability.Rerunnable) context.Context {
	return callctx.WithRerunnable(ctx, method)
}

// IsNested reports whether the method with ctx is running for a nested call: see capability.NestedHeader.
func IsNested(ctx context.Context) bool { return engine.IsNested(ctx) }

// IsTransient reports whether a method has failed because of the runtime, and not by its own decision.
func IsTransient(err error) bool { return engine.IsTransient(err) }
