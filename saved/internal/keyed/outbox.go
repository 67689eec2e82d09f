package keyed

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/commit"
	"github.com/vatwork/vatwork/saved/internal/lock"
	"github.com/vatwork/vatwork/saved/internal/route"
	"github.com/vatwork/vatwork/saved/internal/storage"
	"github.com/vatwork/vatwork/vat/ref"
)

// outboxEntries, the sender's kind, "/" and a number are the key of a storeapi.Message. The entry without the last two
// holds a number that the kind's messages have not exceeded. These entries belong to no object, so removing one keeps them.
const outboxEntries = "q"

func messageKey(kind string, number uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte(outboxEntries+kind+"/"), number))
}

// reservedNumbers is how many message numbers one write reserves, so that the following ones need not store a counter.
const reservedNumbers = 1 << 16

// An outbox stores the undelivered messages of a slot's objects.
//
// It numbers messages in the order of their writes, and each of these writes depends on the previous one. So once a message
// is on disk, no message with a lower number can appear, which the receiver's inbox relies on. After a failed write, the
// outbox discards its backlog and reads the disk again.
type outbox struct {
	slot *slot

	writing  lock.Lock // guards the fields below; locked after that of the inbox, and before that of a feed
	backlog  *backlog  // nil before the first load
	latest   *commit.Write
	last     uint64            // the highest number that may be in use
	reserved map[string]uint64 // by kind
}

// load returns the backlog, and reads it from the disk unless it is current.
func (o *outbox) load(ctx context.Context) (*backlog, error) {
	o.writing.Lock()
	defer o.writing.Unlock()
	return o.loadLocked(ctx)
}

func (o *outbox) loadLocked(ctx context.Context) (*backlog, error) {
	if o.backlog != nil && o.backlog.ctx.Err() == nil {
		return o.backlog, nil
	}
	_ = o.latest.Wait() // The writes after a failed one are dropped.
	s := o.slot.service
	// The stored reservation keeps numbers increasing if the clock goes back. The clock does if the store goes back, as in a
	// restore, while a receiver's store still knows the later numbers.
	o.latest, o.last, o.reserved = nil, max(o.last, uint64(max(s.clock.Now().UnixNano(), 0))), map[string]uint64{}
	b := newBacklog(o)
	for e, err := range o.slot.Range(ctx, outboxEntries, "") {
		if err != nil && !storage.IsDamaged(err) {
			b.discard()
			return nil, err
		}
		var m storeapi.Message
		switch kind, number, isMessage := strings.Cut(e.Key[1:], "/"); {
		case s.Kinds[kind] == nil: // Its import may be incomplete.
		case err == nil && !isMessage && len(e.Value) == 8:
			o.last = max(o.last, binary.BigEndian.Uint64(e.Value))
		case err == nil && len(number) == 8 && ref.Unmarshal(e.Value, &m) == nil:
			n := binary.BigEndian.Uint64([]byte(number))
			o.last = max(o.last, n)
			b.add(route.Address{Kind: kind, Key: m.Sender}, n, outgoing{route.Address{Kind: m.Kind, Key: m.Key}, m.Sent, e.Value})
		default:
			s.Log.Error("an entry of the outbox is damaged and was skipped", "shard", o.slot.number, "key", fmt.Sprintf("%q", e.Key), "err", err)
		}
	}
	o.backlog = b
	b.open(o.last)
	return b, nil
}

var errOutboxFull = errors.New("saved: Send: the outbox is full")

func isOutboxFull(err error) bool { return errors.Is(err, errOutboxFull) }

// checkRoom returns an error if the outbox is too full for the messages of u. handled is the message whose method sends
// them, or nil.
//
// Such a method gets twice the room, because a message leaves its outbox only when its method has succeeded. Messages from
// third objects can use up that room, too, so replies have a further reserve. Otherwise two objects could wait for each other
// forever, or one for itself.
func (o *outbox) checkRoom(ctx context.Context, u *update, handled *delivery) error {
	if len(u.messages) == 0 {
		return nil
	}
	from, messages := u.object.address(), u.messages
	b, err := o.load(context.WithoutCancel(ctx))
	if err != nil {
		return unreadForWrite(err)
	}
	factor := 1
	if handled != nil {
		factor = 2
	}
	full := func(format string, args ...any) error {
		const advice = `Try again later, or see why they wait with "vatnode saved messages"`
		return &exc.Exception{Type: exc.Overloaded, Cause: fmt.Errorf("%w: %s. %s", errOutboxFull, fmt.Sprintf(format, args...), advice)}
	}
	b.courier.mu.Lock()
	defer b.courier.mu.Unlock()
	if b.count+len(messages) > factor*MaxShardOutbox {
		return full("the objects of shard %d have %d undelivered messages", o.slot.number, b.count)
	}
	if b.count+len(messages) <= factor*MaxOutbox { // No pair can be full.
		return nil
	}
	added := map[*pair]int{}
	for _, m := range messages {
		p := b.pairs[pairKey{from, m.to}]
		added[p]++
		room := factor * MaxOutbox
		if handled != nil && m.to == handled.sender {
			room += MaxOutbox
		}
		if p != nil && len(p.messages)+added[p] > room {
			return full("%.100q has %d undelivered messages for %.100q", from, len(p.messages), m.to)
		}
	}
	return nil
}

// append adds the messages of u to w, and calls enqueue, which adds w to the write queue or fails.
func (o *outbox) append(ctx context.Context, w *commit.Write, u *update, enqueue func() error) error {
	if len(u.messages) == 0 {
		return enqueue()
	}
	from, messages := u.object.address(), u.messages
	o.writing.Lock()
	defer o.writing.Unlock()
	b, err := o.loadLocked(ctx)
	if err != nil {
		return unreadForWrite(err)
	}
	pairs := make([]*pair, len(messages))
	for i, m := range messages {
		o.last++
		w.Entries = append(w.Entries, database.Entry{Key: messageKey(from.Kind, o.last), Value: m.body})
		pairs[i] = b.add(from, o.last, m)
	}
	last := o.last
	if last > o.reserved[from.Kind] {
		o.reserved[from.Kind] = last + reservedNumbers
		w.Entries = append(w.Entries, database.Entry{Key: outboxEntries + from.Kind, Value: binary.BigEndian.AppendUint64(nil, last+reservedNumbers)})
	}
	w.After = append(w.After, o.latest)
	w.Ended = append(w.Ended, func(err error) {
		if err != nil {
			b.reload()
		} else {
			b.commit(last, pairs)
		}
	})
	if err := enqueue(); err != nil {
		b.reload()
		return err
	}
	o.latest = w
	return nil
}

// read returns the body of a message that is not cached.
func (o *outbox) read(ctx context.Context, kind string, number uint64) ([]byte, error) {
	body, err := o.slot.Get(ctx, messageKey(kind, number))
	if err == nil && body == nil {
		return nil, errMessageGone
	}
	return body, unreadEntry(err)
}

var errMessageGone = exc.New(exc.Disconnected, "", "the message was delivered or dropped meanwhile")

// remove deletes messages from the disk.
func (o *outbox) remove(kind string, messages []*message) error {
	if len(messages) == 0 {
		return nil
	}
	w := &commit.Write{Entries: make([]database.Entry, len(messages))}
	for i, m := range messages {
		w.Entries[i].Key = messageKey(kind, m.number)
	}
	o.slot.writes.Add(w)
	return w.Wait()
}
