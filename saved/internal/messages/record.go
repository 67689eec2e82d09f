package messages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/internal/core/capability/meter"
	"github.com/vatwork/vatwork/saved/internal/activation"
	"github.com/vatwork/vatwork/saved/internal/route"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// Bounds of messages. Package saved exports the first two.
const (
	MaxBytes    = 64 << 10
	MaxPerWrite = 10_000

	// These are half of what a call allows, which leaves room for the trace and for what hooks add.
	maxMetadata      = 32      // metadata keys of a message from Send; beyond: the write fails
	maxMetadataBytes = 4 << 10 // bytes in them and their values; beyond: the write fails

	// With those, a message can have what a call allows, less the headers that its delivery adds.
	maxWithHooks, maxBytesWithHooks = 60, 8<<10 - 256
)

// ErrTooMany is the error of a write with more than MaxPerWrite messages.
var ErrTooMany = storeapi.Refuse(storeapi.LimitExceeded, "saved: too many messages in one write: at most %d are allowed, so split it into several", MaxPerWrite)

// An Outgoing message is part of a write.
type Outgoing struct {
	To   route.Address
	Body []byte // a storeapi.Message

	method string
	sent   int64
}

// Record runs the function of a Send in the method with ctx, and appends its calls to the messages of the same write.
func (c *Courier) Record(ctx context.Context, sender string, earlier []Outgoing, calls func(context.Context) error) ([]Outgoing, error) {
	r := &Recorder{courier: c, ctx: ctx, sender: sender, trace: meter.TraceOf(ctx), messages: earlier}
	err := c.Router.Recording(func() error {
		return activation.Recording(ctx, func() error { return calls(withRecorder(ctx, r)) })
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	err, r.err = cmp.Or(r.err, err), errors.New("saved: Send: the function has returned, so its context records no more calls")
	return r.messages, err
}

func withRecorder(ctx context.Context, r capability.Recorder) context.Context {
	return vat.OneWay(context.WithValue(ctx, capability.GateKey{}, r))
}

// A Recorder turns calls into messages. It implements capability.Recorder.
type Recorder struct {
	courier *Courier
	ctx     context.Context // of the sender's method
	sender  string          // its key
	trace   meter.Trace

	mu       sync.Mutex // guards the fields below
	messages []Outgoing
	err      error // The first error fails the write, even if the program ignores it.
}

var errInSend = errors.New("saved: Send: its function can only record calls: read entries before the write")

var errKey = storeapi.Refuse(storeapi.InvalidArgument, "a message can't have an idempotency key: it takes effect once for each write, "+
	"so give the key to the call whose method makes the write")

func (r *Recorder) Sync() error { return errInSend }

func (r *Recorder) Record(call capability.RecordedCall) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	m, err := r.encodeLocked(call)
	switch {
	case r.err != nil:
	case err != nil:
		r.err = fmt.Errorf("saved: Send: %s: %w", nameOf(call.Method), err)
	case len(r.messages) == MaxPerWrite:
		r.err = ErrTooMany
	default:
		r.messages = append(r.messages, m)
	}
	return r.err
}

func (r *Recorder) encodeLocked(call capability.RecordedCall) (Outgoing, error) {
	to, isDurable := route.AddressOf(call)
	metadata, key := splitKey(call.Metadata)
	if key != call.Key && (key == "" || key == vat.Metadata(r.ctx)[capability.IdempotencyHeader]) {
		// The program passes on all metadata of the sender's own call. That key isn't meant for the message.
		key = call.Key
	}
	metadata, err := r.complete(call.Own, metadata)
	switch kind := r.courier.Kinds[to.Kind]; {
	case call.Err != nil:
		err = call.Err
	case !isDurable:
		err = storeapi.Refuse(storeapi.InvalidArgument, "the receiver is not a durable object: get it from DurableKind.At, with a valid kind and key (1 to %d bytes), or make an ordinary call from a reminder", route.MaxKeyBytes)
	case capability.IsStableKey(key): // The random key of an interceptor's RetryWithKey promises nothing that a message lacks.
		err = errKey
	case call.HasResults:
		err = errors.New("the method has results: use one without, and let it reply with a Send of its own")
	case call.HasReferences:
		err = errors.New("references in the arguments can't be stored: pass an object's key, or the URI of a saved reference")
	case len(call.Params) > MaxBytes:
		err = storeapi.Refuse(storeapi.LimitExceeded, "the arguments have %d bytes: at most %d are allowed, so split them into several messages", len(call.Params), MaxBytes)
	case kind != nil && findMethod(kind, call.Method.InterfaceID, call.Method.MethodID) == nil:
		err = fmt.Errorf("the kind %q has no such method: check the kind and the type given to saved.Declare", to.Kind)
	}
	if err != nil {
		return Outgoing{}, err
	}
	m := Outgoing{To: to, method: nameOf(call.Method), sent: r.courier.Clock.Now().UnixNano()}
	m.Body, err = ref.Marshal(&storeapi.Message{
		Sender: r.sender, Kind: to.Kind, Key: to.Key, Sent: m.sent,
		InterfaceID: call.Method.InterfaceID, Ordinal: call.Method.MethodID, Method: m.method,
		Params: call.Params, Metadata: metadata, HasPassedHooks: true,
	})
	return m, err
}

// complete adds the sender's trace to a message's metadata. own is the part that hooks haven't added.
func (r *Recorder) complete(own, all []string) ([]string, error) {
	switch {
	case r.trace.HasIDs():
		all = append(all, r.trace.Headers()...)
	case r.trace.IsUntraced:
		all = append(all, meter.UntracedHeader, "")
	}
	own, _ = splitKey(own)
	if !fits(own, maxMetadata, maxMetadataBytes) || !fits(all, maxWithHooks, maxBytesWithHooks) {
		return nil, storeapi.Refuse(storeapi.LimitExceeded, "too much metadata: a message can have %d keys and %d bytes, or %d and %d with its trace and what hooks add",
			maxMetadata, maxMetadataBytes, maxWithHooks, maxBytesWithHooks)
	}
	return all, nil
}

func fits(pairs []string, keys, bytes int) bool {
	for _, text := range pairs {
		bytes -= len(text)
	}
	return len(pairs) <= 2*keys && bytes >= 0
}

// splitKey separates the idempotency key, or "", from the other metadata. It also drops the header of a delivery, which
// a hook may have copied from the sender's own message, and a reminder's mark, because a message isn't part of its run.
func splitKey(pairs []string) (others []string, key string) {
	for i := 0; i+1 < len(pairs); i += 2 {
		switch pairs[i] {
		case capability.DeliveryHeader, capability.ReminderHeader:
		case capability.IdempotencyHeader:
			key = pairs[i+1]
		default:
			others = append(others, pairs[i], pairs[i+1])
		}
	}
	if key == capability.EmptyKey {
		key = ""
	}
	return others, key
}

// nameOf returns a name such as "Account.credit".
func nameOf(m capnp.Method) string {
	name := m.String()
	return name[strings.LastIndexByte(name, ':')+1:]
}

// findMethod returns one of the program's methods of a kind, or nil.
func findMethod(k *activation.Kind, interfaceID uint64, ordinal uint16) *capnp.Method {
	for i := range k.Methods {
		if m := &k.Methods[i].Method; m.InterfaceID == interfaceID && m.MethodID == ordinal {
			return m
		}
	}
	return nil
}
