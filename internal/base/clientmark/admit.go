package clientmark

import "context"

type dialsOnlyKey struct{}

// WithDialsOnly returns the context for admitting a peer whose Hello has dialsOnly.
func WithDialsOnly(ctx context.Context) context.Context {
	return context.WithValue(ctx, dialsOnlyKey{}, true)
}

// DialsOnly reports whether the peer claims to be a client, or to have no address. ctx must come from
// transport.Config.Admit.
func DialsOnly(ctx context.Context) bool { return ctx.Value(dialsOnlyKey{}) != nil }
