package topic

import (
	"context"

	"github.com/vatwork/vatwork/internal/core/capability"
)

// afterCommit returns the context and the function for the deliveries of s. If ctx belongs to a durable object, they hold each
// value back until its write has committed.
//
// A value's write was started before Publish. So one wait for the object's writes covers all values that are in the topic when it
// begins, and a subscriber that is behind waits once for its whole backlog.
func (t *Topic[T]) afterCommit(
	ctx context.Context, s *subscriber, deliver func(context.Context, T) error,
) (context.Context, func(context.Context, T) error) {
	var gate capability.MethodGate
	switch g := ctx.Value(capability.GateKey{}).(type) {
	case capability.MethodGate:
		gate = g
	case capability.TopicGate: // The delivery of another topic subscribes.
		gate = g.Method
	default:
		return ctx, deliver
	}
	var committed int64 // the position up to which values may be delivered
	return context.WithValue(ctx, capability.GateKey{}, capability.TopicGate{Method: gate}), func(ctx context.Context, value T) error {
		if s.taken > committed {
			t.mu.Lock()
			end := t.log.end()
			t.mu.Unlock()
			if err := gate.Sync(); err != nil {
				return err
			}
			committed = end
		}
		return deliver(ctx, value)
	}
}
