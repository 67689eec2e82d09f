package host

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/vatwork/vatwork/internal/core/capability"
)

// A Shutdown is an object's Shutdown method, in its most general form.
type Shutdown func(context.Context) error

// ShutdownOf returns the Shutdown method of x, or nil. The method may take a context, and may return an error. If it implements one of
// x's schema methods, only callers may call it, and the result is nil.
func ShutdownOf(x any, methods []capability.Method) Shutdown {
	switch x := x.(type) {
	case interface{ Shutdown() }:
		return func(context.Context) error { x.Shutdown(); return nil }
	case interface{ Shutdown() error }:
		return func(context.Context) error { return x.Shutdown() }
	case interface{ Shutdown(context.Context) }:
		return func(ctx context.Context) error { x.Shutdown(ctx); return nil }
	case interface{ WaitStreaming(context.Context) error }: // x is or embeds a reference, whose Shutdown would call another object.
	case interface{ Shutdown(context.Context) error }:
		if !slices.ContainsFunc(methods, func(m capability.Method) bool { return strings.EqualFold(m.MethodName, "shutdown") }) {
			return x.Shutdown
		}
	}
	return nil
}

// CallShutdown calls a Shutdown method of the actor, which must belong to a vat. The vat reports its error.
func (h *Host) CallShutdown(shutdown Shutdown) {
	h.Queue().(vatQueue).CallShutdown(shutdown, h.shutdownLimit())
}

// shutdownLimit returns how long the actor waits for a Shutdown method.
func (h *Host) shutdownLimit() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.isLazy && h.state != stopping {
		return lazyShutdownLimit
	}
	return h.settings.policy.StopTimeout
}
