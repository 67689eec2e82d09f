package capability

import "context"

// A Gate belongs to an object whose memory can be ahead of its disk. It holds back what the object's methods send
// until their changes are on disk: see saved.StartWrite.
type Gate interface {
	// Sync waits until the disk has caught up. After an error it never will, and nothing may be sent.
	Sync() error
}

// GateKey is the key of the Gate in the context of a method.
type GateKey struct{}

// PassGate waits for the Gate of ctx, if there is one.
func PassGate(ctx context.Context) error {
	if g, has := ctx.Value(GateKey{}).(Gate); has {
		return g.Sync()
	}
	return nil
}
