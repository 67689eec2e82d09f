package keyed

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/capability"
	"github.com/vatwork/vatwork/internal/capability/meter"
	"github.com/vatwork/vatwork/saved/internal/activation"
	"github.com/vatwork/vatwork/saved/internal/commit"
	"github.com/vatwork/vatwork/saved/internal/exception"
	"github.com/vatwork/vatwork/saved/internal/route"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// The receiver's node turns each message into an ordinary local call, so that metrics, traces and interceptors see it. The
// call has the empty idempotency key, which takes it to RunOnce, and a single-use token that identifies its delivery there.
// Every release refuses that key otherwise, so a call that is passed on, or begins after its delivery has ended, can't run.
const deliveryHeader = capability.DeliveryHeader

const maxQueuedMessages = 16 // messages from Send in one object's mailbox; beyond: the others wait outside, and leave the room to calls

// A delivery is one attempt to run a message's method.
type delivery struct {
	messageID
	previous uint64        // see storeapi.Envelope
	follows  uint64        // the message before it in its batch, or 0
	sender   route.Address // The key is set when the message has been parsed.

	dequeued func()        // frees its place among maxQueuedMessages; idempotent
	hasRun   atomic.Bool   // The method has begun.
	accepted chan struct{} // closed when the message is a duplicate, or its write has started
	ended    chan struct{} // closed when the call has returned
	err      error         // of the call; set before ended is closed
}

func (d *delivery) isAccepted() bool {
	select {
	case <-d.accepted:
		return true
	default:
		return false
	}
}

// Deliver implements storeapi.HostServer.
func (s *Service) Deliver(ctx context.Context, kind, key, senderKind string, senderSlot uint16, batch []storeapi.Envelope) (storeapi.Delivered, error) {
	vat.Go(ctx)
	k, x, err := s.slotFor(ctx, kind, key)
	if err != nil {
		return storeapi.Delivered{}, err
	}
	return x.deliver(ctx, k, key, shard{senderKind, int(senderSlot)}, batch)
}

// slotFor returns the kind and the slot of an object of this node, if the caller may reach it.
func (s *Service) slotFor(ctx context.Context, kind, key string) (*activation.Kind, *slot, error) {
	k, err := s.admit(ctx, kind)
	if err := cmp.Or(err, route.CheckKey(key)); err != nil {
		return nil, nil, err
	}
	number := storeapi.SlotOf(storeapi.KeyID(kind, key))
	x, has := s.slots.At(number)
	if !has {
		return nil, nil, s.lacks(number)
	}
	return k, x, nil
}

// admitMessage returns an error if messages have to wait for the slot's next owner.
func (x *slot) admitMessage() error {
	if now, _ := x.watchPhase(); now != serving || x.service.isStopping() || x.Check() != nil {
		return x.service.lacks(x.number)
	}
	return nil
}

// deliver runs a pair's messages in order, up to the first failure. Each begins as soon as the previous one's write has
// started, so they share commits.
func (x *slot) deliver(ctx context.Context, k *activation.Kind, key string, from shard, batch []storeapi.Envelope) (storeapi.Delivered, error) {
	x.Begin() // before the look at the phase, so that a slot that moves now waits
	defer x.End()
	if err := x.admitMessage(); err != nil || len(batch) == 0 {
		return storeapi.Delivered{}, err
	}
	to, err := x.openTarget(ctx, k, key)
	if err != nil {
		return undelivered(0, err, true), nil
	}
	defer to.ref.Release()
	var all []*delivery
	var calls sync.WaitGroup
	for i, e := range batch {
		d := &delivery{
			messageID: messageID{channelEntry(k.Name, from), e.Number}, previous: e.Previous, sender: route.Address{Kind: from.kind},
			accepted: make(chan struct{}), ended: make(chan struct{}),
		}
		if i > 0 {
			d.follows = batch[i-1].Number
		}
		all = append(all, d)
		call := func() {
			d.err = to.call(ctx, d, e.Message)
			close(d.ended)
		}
		if i == len(batch)-1 {
			call()
			break
		}
		calls.Go(call)
		select {
		case <-d.accepted:
		case <-d.ended:
		}
		if !d.isAccepted() {
			break
		}
	}
	calls.Wait()
	for i, d := range all {
		if d.err != nil {
			isInterrupted := ctx.Err() != nil || x.admitMessage() != nil
			return undelivered(i, d.err, isInterrupted || d.isAccepted() || !d.hasRun.Load() && isRefusal(d.err)), nil
		}
	}
	return storeapi.Delivered{Count: uint32(len(all))}, nil
}

func isRefusal(err error) bool {
	return exc.IsType(err, exc.Disconnected) || exc.IsType(err, exc.Overloaded)
}

// undelivered returns the result of a batch in which err has stopped the message with an index.
func undelivered(index int, err error, isRefused bool) storeapi.Delivered {
	text := strings.ToValidUTF8(fmt.Sprintf("%.500s", err), "\uFFFD")
	text = strings.Replace(text, string(vat.KeyUnsupported), "the method can't handle a message", 1) // The same rules apply to both.
	return storeapi.Delivered{Count: uint32(index), Failure: text, IsRefused: isRefused}
}

// A target is the receiver of a batch.
type target struct {
	slot   *slot
	kind   *activation.Kind
	ref    ref.Ref
	queued chan struct{} // see object.queuedMessages
}

// openTarget hosts an object. The caller must release the target's reference.
func (x *slot) openTarget(ctx context.Context, k *activation.Kind, key string) (target, error) {
	var client capnp.Client
	var queued chan struct{}
	err := x.withObject(ctx, k, key, func(o *object) {
		if o.queuedMessages == nil {
			o.queuedMessages = make(chan struct{}, maxQueuedMessages)
		}
		// This bypasses the relay, as a reminder does. If the object is evicted meanwhile, the message is refused and retried.
		client, queued = o.Client.AddRef(), o.queuedMessages
	})
	return target{x, k, vat.FromClient[ref.Ref](x.service.vat, client), queued}, err
}

// call calls a message's method. If it returns nil, the message has taken effect, and that is on disk.
func (to target) call(ctx context.Context, d *delivery, body []byte) error {
	m, params, err := parseMessage(body)
	if err != nil {
		return exception.Failed("the message is damaged: %v", err)
	}
	d.sender.Key = m.Sender
	method := findMethod(to.kind, m.InterfaceID, m.Ordinal)
	if method == nil {
		return exception.Failed("the kind %q has no method %s at node %s", to.kind.Name, m.Method, to.slot.service.Name)
	}
	select {
	case to.queued <- struct{}{}:
		d.dequeued = sync.OnceFunc(func() { <-to.queued })
		defer d.dequeued()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if err := to.slot.admitMessage(); err != nil {
		return err
	}
	token := rand.Text()
	to.slot.service.deliveries.Store(token, d)
	defer to.slot.service.deliveries.Delete(token)
	ctx = meter.TraceIn(m.Metadata).AddTo(ctx)
	for i := 0; i+1 < len(m.Metadata); i += 2 {
		ctx = vat.WithMetadata(ctx, m.Metadata[i], m.Metadata[i+1])
	}
	ctx = vat.WithMetadata(vat.WithIdempotencyKey(ctx, ""), deliveryHeader, token)
	call := ref.Begin(ctx, to.ref, method, params.Size(), len(m.Params))
	if params.IsValid() {
		if err := call.Params().Raw().CopyFrom(params); err != nil {
			return exception.Failed("the message is damaged: %v", err)
		}
	}
	if err := ref.Run(call); err != nil || d.isAccepted() {
		return err
	}
	return errors.New("an interceptor has skipped the method, or hidden its error")
}

func parseMessage(body []byte) (m storeapi.Message, params capnp.Struct, err error) {
	if err := ref.Unmarshal(body, &m); err != nil {
		return m, params, err
	}
	msg, _, err := capnp.NewMessage(capnp.SingleSegment(m.Params))
	if err != nil {
		return m, params, err
	}
	root, err := msg.Root()
	return m, root.Struct(), err
}

var errTailMessage = errors.New("a message can't be passed on with a tail call: use saved.Send")

// deliveryOf returns the delivery that has made the call with ctx, or nil if the call is not a message.
func (s *Service) deliveryOf(ctx context.Context, call capability.KeyedCall) (*delivery, error) {
	if call.Key() != capability.EmptyKey {
		return nil, nil
	}
	token, isMessage := vat.Metadata(ctx)[deliveryHeader]
	if !isMessage {
		return nil, nil
	}
	if d, isCurrent := s.deliveries.LoadAndDelete(token); isCurrent {
		return d.(*delivery), nil
	}
	return nil, errTailMessage // Or the delivery was canceled, and nobody sees the error.
}

// runMessage is RunOnce for a message.
func (c *onceCall) runMessage(ctx context.Context, method func(context.Context) error) error {
	d, in := c.delivery, &c.object.slot.inbox
	d.dequeued()
	isNew, err := in.claim(ctx, d)
	if isNew {
		defer in.release(d)
		d.hasRun.Store(true)
		err = c.run(ctx, method, func(failure error) error { return c.commitMessage(ctx, failure) })
	}
	if err == nil { // If a duplicate's first write is not on disk yet, the call waits for that like any other.
		close(d.accepted)
	}
	return err
}

// commitMessage starts one write with the held changes and the inbox's record, unless the method has failed.
func (c *onceCall) commitMessage(ctx context.Context, failure error) error {
	if outcome, err := c.Outcome(nil); outcome == nil && err == nil {
		failure = errTailMessage
	}
	if failure != nil {
		return c.discard(ctx, failure)
	}
	u := cmp.Or(c.finish(), &update{object: c.object})
	u.delivery = c.delivery
	if c.removes {
		return c.commitRemove(ctx, u)
	}
	return c.activation.StartWrite(ctx, func(ended func(error)) (*commit.Write, error) {
		u.ended = ended
		c.activation.Committing()
		return c.object.start(ctx, u)
	})
}
