package messages

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/saved/internal/activation"
	"github.com/vatwork/vatwork/saved/internal/commit"
	"github.com/vatwork/vatwork/saved/internal/fakedb"
	"github.com/vatwork/vatwork/saved/internal/lease"
	"github.com/vatwork/vatwork/saved/internal/route"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

// A world is a courier with one outbox, whose receivers are a function at another node. It runs in virtual time.
type world struct {
	*testing.T
	store   *fakedb.Slot
	courier *Courier
	outbox  *Outbox

	handle     func(context.Context, storeapi.Message) error
	generation atomic.Uint64 // of the receivers' node
}

var errOwn = errors.New("the method's own error")

// inWorld runs f with a node that takes a number of deliveries at a time, each with 4 KiB.
func inWorld(t *testing.T, places int, f func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, store: new(fakedb.Slot)}
		log := slog.New(slog.DiscardHandler)
		v, err := vat.New(vat.Config{Logger: log})
		if err != nil {
			t.Fatal(err)
		}
		defer kernel.Of(v).Abort()
		w.courier = NewCourier(Config{Vat: v, Kinds: map[string]*activation.Kind{"thing": {Name: "thing"}}, Log: log, RepeatLog: log})
		w.courier.send = func(ctx context.Context, _ route.Address, _ int, _ Shard, batch []storeapi.Envelope) (storeapi.Delivered, string, error) {
			result := w.deliver(ctx, batch)
			result.Generation, result.Places, result.Bytes = w.generation.Load(), uint32(places), uint64(places)<<12
			return result, "other", nil
		}
		l := lease.New(w.store, nil)
		w.outbox = w.courier.NewOutbox(0, l, &commit.SlotQueue{Queue: new(commit.Queue), Set: l.Set})
		defer w.courier.Close()
		defer synctest.Wait()
		defer l.Lose()
		synctest.Wait()
		f(w)
	})
}

func (w *world) deliver(ctx context.Context, batch []storeapi.Envelope) storeapi.Delivered {
	for i, e := range batch {
		var m storeapi.Message
		err := ref.Unmarshal(e.Message, &m)
		if err == nil {
			err = w.handle(ctx, m)
		}
		if err != nil {
			return undelivered(i, err, false)
		}
	}
	return storeapi.Delivered{Count: uint32(len(batch))}
}

// post writes a message, unless the test is over.
func (w *world) post(m storeapi.Message) {
	m.Kind, m.Sent, m.HasPassedHooks = "thing", time.Now().UnixNano(), true
	body, err := ref.Marshal(&m)
	if err != nil {
		w.Error(err)
	}
	write, out := new(commit.Write), Outgoing{To: route.Address{Kind: m.Kind, Key: m.Key}, Body: body, method: m.Method, sent: m.Sent}
	_ = w.outbox.Append(write, route.Address{Kind: m.Kind, Key: m.Sender}, []Outgoing{out}, func() error {
		w.outbox.writes.Add(write)
		return nil
	})
}

func (w *world) send(from, to, method string) {
	w.post(storeapi.Message{Sender: from, Key: to, Method: method})
}

func hang(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}
