package gate

import "context"

// A Gate belongs to an object whose memory can be ahead of its disk.
type Gate interface {
	// Sync waits until the disk has caught up. After an error it never will, and nothing may be sent.
	Sync() error
}

// Key is the key of the Gate in the context of a method.
type Key struct{}

// Pass waits for the Gate of ctx, if there is one.
func Pass(ctx context.Context) error {
	if g, has := ctx.Value(Key{}).(Gate); has {
		return g.Sync()
	}
	return nil
}
