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
	Account     uint64 // a random number for the page, against which other nodes count the call
}

// Sync implements Gate.
func (PageCall) Sync() error { return nil }

// A MethodGate is the Gate of one method of a durable object. Its Sync waits for the writes of all methods.
type MethodGate interface {
	Gate
	// SyncOwn is like Sync, but waits only for the writes that this method has started.
	SyncOwn() error
}

// A TopicGate is the Gate for the deliveries of a topic, which has already waited for the write behind each value. Waiting
// for the object's later writes, too, would limit a subscriber to one value per commit.
type TopicGate struct{ Method MethodGate }

// Sync implements Gate.
func (g TopicGate) Sync() error { return g.Method.SyncOwn() }

// PassGate waits for all writes of the object that ctx belongs to, if there is one.
func PassGate(ctx context.Context) error {
	switch g := ctx.Value(GateKey{}).(type) {
	case TopicGate:
		return g.Method.Sync()
	case Gate:
		return g.Sync()
	}
	return nil
}
