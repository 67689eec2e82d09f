package stop

import "context"

type hostKey struct{}

// WithHost returns a context for methods whose host, such as a store of durable objects, can close before its vat. The
// contexts that vat.GoUntilShutdown derives from it are also canceled with running, and with its cause.
func WithHost(ctx, running context.Context) context.Context {
	return context.WithValue(ctx, hostKey{}, running)
}

// HostOf returns the second argument of WithHost, or nil.
func HostOf(ctx context.Context) context.Context {
	running, _ := ctx.Value(hostKey{}).(context.Context)
	return running
}
