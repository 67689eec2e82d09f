package capability

import "capnproto.org/go/capnp/v3"

// DeliveryHeader names the metadata of a local call that delivers a recorded one. Such a call also has the idempotency key
// EmptyKey. Package saved bounds these calls, so a full mailbox admits them.
const DeliveryHeader = "vatwork-delivery"

// Delivery is the Gate of such a call. Hooks and client interceptors don't see the call, because they saw it when it was
// recorded.
type Delivery struct {
	// The vat that hosts the sender, as vat.Caller reports it. Both are empty if that is the receiver's vat.
	SenderID, SenderName string
}

// Sync implements Gate.
func (Delivery) Sync() error { return nil }

// A Recorder is a Gate that never opens, and takes the calls of its context in place of their receivers: see saved.Send.
// The context must also be one-way.
type Recorder interface {
	Gate
	// Record returns the result for the caller. It must not retain the call's parameters.
	Record(RecordedCall) error
}

// A RecordedCall is a call that was not sent.
type RecordedCall struct {
	Label    Label // describes the target; may be nil
	Method   capnp.Method
	Params   []byte   // a message of one segment, without framing
	Metadata []string // alternating keys and values
	Own      []string // the metadata before hooks and interceptors have seen the call
	Key      string   // the value of OutgoingKey in the call's context, or ""
	Err      error    // of a broken target or invalid parameters

	HasResults    bool // always false for capnpc-go code, which doesn't tell
	HasReferences bool
}

// A Label describes the object that a relay leads to. The relay's owner recognizes it by its type.
type Label interface {
	// NeedsProbe reports whether only a call can tell that the relay has a host.
	NeedsProbe() bool
	// IsDurable reports whether the relay is known to lead to a durable object.
	IsDurable() bool
}
