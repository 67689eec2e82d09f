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

// A PageCall is the Gate of a call that a node passes on for a web page. It is always open, and marks the call as proxied:
// see vat.Caller. It doesn't apply to other methods, which a client interceptor may call with the same context.
type PageCall struct {
	InterfaceID uint64
	MethodID    uint16
}

// Sync implements Gate.
func (PageCall) Sync() error { return nil }

// PassGate waits for the Gate of ctx, if there is one.
func PassGate(ctx context.Context) error {
	if g, has := ctx.Value(GateKey{}).(Gate); has {
		return g.Sync()
	}
	return nil
}
