package follow

import "context"

type durableKey struct{}

// AskDurable returns the context for a function that gets an object from a host. MarkDurable sets isDurable.
func AskDurable(ctx context.Context, isDurable *bool) context.Context {
	return context.WithValue(ctx, durableKey{}, isDurable)
}

// MarkDurable says that the function which got ctx returns the same durable object at every host. So a stream survives a move.
func MarkDurable(ctx context.Context) {
	if isDurable, ok := ctx.Value(durableKey{}).(*bool); ok {
		*isDurable = true
	}
}
