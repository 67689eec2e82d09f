package keyed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/capability"
	"github.com/vatwork/vatwork/internal/capability/meter"
	"github.com/vatwork/vatwork/saved/internal/activation"
	"github.com/vatwork/vatwork/saved/internal/route"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// Bounds of messages.
const (
	MaxMessageBytes = 64 << 10
	MaxMessages     = 10_000
	MaxOutbox       = 10_000
	MaxShardOutbox  = 50_000

	// These are half of what a call allows, which leaves room for the trace and for interceptors.
	maxMessageMetadata      = 32      // metadata keys of a message from Send; beyond: the write fails
	maxMessageMetadataBytes = 4 << 10 // bytes in them and their values; beyond: the write fails
)

// An outgoing message is part of an update.
type outgoing struct {
	to   route.Address
	sent int64
	body []byte // a storeapi.Message
}

func (o *object) address() route.Address { return route.Address{Kind: o.kind.Name, Key: o.key} }

// hasOnlyMessages reports whether u sends or receives messages, and changes nothing else.
func (u *update) hasOnlyMessages() bool {
	return (len(u.messages) > 0 || u.delivery != nil) && u.recipe == nil && len(u.entries)+len(u.events)+len(u.reminders) == 0
}

// Send adds the calls that a function makes as messages.
func Send(calls func(context.Context) error) Change {
	return func(u *update) error {
		if calls == nil {
			return errors.New("saved: Send: the function is nil")
		}
		r := &recorder{sender: u.object, trace: meter.TraceOf(u.ctx)}
		ctx := vat.OneWay(context.WithValue(u.ctx, capability.GateKey{}, r))
		err := activation.Recording(u.ctx, func() error { return calls(ctx) })
		r.mu.Lock()
		defer r.mu.Unlock()
		err, r.err = cmp.Or(r.err, err), errors.New("saved: Send: the function has returned, so its context records no more calls")
		if err == nil && len(r.messages) == 0 {
			return errors.New("saved: Send: the function has made no call with the context that it was given: " +
				"use that context, or leave Send out if there is nothing to send")
		}
		u.messages = append(u.messages, r.messages...)
		return err
	}
}

// A recorder turns calls into messages. It implements capability.Recorder.
type recorder struct {
	sender *object
	trace  meter.Trace

	mu       sync.Mutex // guards the fields below
	messages []outgoing
	err      error // The first error fails the write, even if the program ignores it.
}

var errInSend = errors.New("saved: Send: its function can only record calls: read entries before the write")

func (r *recorder) Sync() error { return errInSend }

func (r *recorder) Record(call capability.RecordedCall) error {
	m, err := r.encode(call)
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.err != nil:
	case err != nil:
		r.err = fmt.Errorf("saved: Send: %s: %w", nameOf(call.Method), err)
	case len(r.messages) == MaxMessages:
		r.err = errTooManyMessages
	default:
		r.messages = append(r.messages, m)
	}
	return r.err
}

var errTooManyMessages = fmt.Errorf("saved: too many messages in one write: at most %d are allowed, so split it into several", MaxMessages)

func (r *recorder) encode(call capability.RecordedCall) (outgoing, error) {
	s := r.sender.slot.service
	to, isDurable := route.AddressOf(call.Target)
	metadata, err := r.metadata(call.Metadata)
	switch kind := s.Kinds[to.Kind]; {
	case call.Err != nil:
		err = call.Err
	case !isDurable:
		err = errors.New("the receiver is not a durable object: get it from saved.At, with a valid kind and key, or make an ordinary call from a reminder")
	case call.HasResults:
		err = errors.New("the method has results: use one without, and let it reply with a Send of its own")
	case call.HasReferences:
		err = errors.New("references in the arguments can't be stored: pass an object's key, or the URI of a saved reference")
	case len(call.Params) > MaxMessageBytes:
		err = fmt.Errorf("the arguments have %d bytes: at most %d are allowed, so split them into several messages", len(call.Params), MaxMessageBytes)
	case kind != nil && findMethod(kind, call.Method.InterfaceID, call.Method.MethodID) == nil:
		err = fmt.Errorf("the kind %q has no such method: check the kind and the type given to saved.At", to.Kind)
	}
	if err != nil {
		return outgoing{}, err
	}
	m := outgoing{to: to, sent: s.clock.Now().UnixNano()}
	m.body, err = ref.Marshal(&storeapi.Message{
		Sender: r.sender.key, Kind: to.Kind, Key: to.Key, Sent: m.sent,
		InterfaceID: call.Method.InterfaceID, Ordinal: call.Method.MethodID, Method: nameOf(call.Method),
		Params: call.Params, Metadata: metadata,
	})
	return m, err
}

// metadata returns a call's metadata together with the sender's trace.
func (r *recorder) metadata(pairs []string) ([]string, error) {
	size := 0
	for _, text := range pairs {
		size += len(text)
	}
	switch {
	case len(pairs) > 2*maxMessageMetadata || size > maxMessageMetadataBytes:
		return nil, fmt.Errorf("too much metadata: a message can have %d keys, and %d bytes in all", maxMessageMetadata, maxMessageMetadataBytes)
	case r.trace.HasIDs():
		return slices.Concat(pairs, r.trace.Headers()), nil
	case r.trace.IsUntraced:
		return slices.Concat(pairs, []string{meter.UntracedHeader, ""}), nil
	}
	return pairs, nil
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
