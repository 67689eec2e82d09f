package campaign

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/rpc"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/bykind"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	api "github.com/vatwork/vatwork/tests/campaign/campaignapi"
	"github.com/vatwork/vatwork/vat"
)

// The call after a stream succeeds only if every item has run, on one instance. Each run of this operation picks a kind of sender
// and a kind of receiver. tests/streams has all pairs without faults, and pages.

// An upload is what the receivers know of one stream.
type upload struct {
	sequence  string
	items     uint32
	failing   uint32 // the number of the item that fails, or 0
	goes      bool   // Items call Go.
	isDurable bool

	mu        sync.Mutex
	ended     map[string]uint32 // how many items have succeeded, by place
	committed uint32            // how many of them the final call has found
}

var errItem = errors.New("the item fails on request")

func (l *ledger) uploadOf(sequence string) *upload {
	found, _ := l.uploads.Load(sequence)
	u, _ := found.(*upload)
	return u
}

// placeOf identifies the object of r. A node's run has only one that an upload can reach.
func (u *upload) placeOf(r *receiver) string {
	if u.isDurable {
		return ""
	}
	return r.host.run
}

func (u *upload) take(ctx context.Context, r *receiver, number uint32) error {
	if err := r.Tell(ctx, u.sequence, number); err != nil {
		return err
	}
	if u.goes {
		vat.Go(ctx)
	}
	if time.Sleep(r.work); number == u.failing {
		return errItem
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.ended[u.placeOf(r)]++
	return nil
}

func (u *upload) commit(r *receiver) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.committed = u.ended[u.placeOf(r)]
}

// pickReceiver returns a function that gives the reference for each call, and one that releases it.
func (c *caller) pickReceiver(ctx context.Context, r *rand.Rand, u *upload) (kind string, open func() api.Receiver, release func()) {
	var to api.Receiver
	switch n := r.IntN(7); {
	case n == 0:
		kind, to = "Find", vatwork.Find[api.Receiver](c.at, "service")
	case n == 1:
		kind, to = "FindBalanced", vatwork.FindBalanced[api.Receiver](c.at, "service")
	case n == 2:
		kind, to = "pool", c.service.Pool(ctx)
	case n == 3:
		kind, to = "handed off", c.balanced.Elsewhere(ctx, c.deployed[r.IntN(len(c.deployed))])
	case n == 4 && c.isMember():
		key := fmt.Sprint(r.IntN(4))
		u.isDurable = true
		return "At", func() api.Receiver { return bykind.At[api.Receiver](c.at, "sink", key) }, func() {}
	case n == 5:
		child := c.balanced.Child(ctx)
		narrowed, _, err := vat.Narrow(ctx, c.at.Vat(), child)
		if err == nil {
			child.Release()
			child = narrowed
		}
		kind, to = "narrowed", child
	default:
		kind, to = "pipelined", c.balanced.Child(ctx)
	}
	return kind, func() api.Receiver { return to }, to.Release
}

// A streamSender sends the items of an upload, and its final call.
type streamSender struct {
	item  func(number uint32) error
	final func() error
	end   func()
}

func (c *caller) pickSender(ctx context.Context, r *rand.Rand, u *upload, open func() api.Receiver) (kind string, s streamSender) {
	last := u.items + 1
	generated := func(open func() api.Receiver) streamSender {
		return streamSender{
			item:  func(n uint32) error { return open().Item(ctx, u.sequence, n) },
			final: func() error { return c.call(ctx, open(), u.sequence, last) },
			end:   func() { _ = open().WaitStreaming(ctx) }, // This goroutine may use the same key again.
		}
	}
	switch n := r.IntN(6); {
	case n == 0: // Another goroutine may take the error first.
		to := sync.OnceValue(open)
		s = generated(to)
		final := s.final
		s.final = func() error {
			var other sync.WaitGroup
			other.Go(func() { _ = c.call(ctx, to(), c.unique(unordered+"poll"), 1) })
			other.Wait()
			return final()
		}
		return "shared", s
	case n == 1 && !u.goes:
		s = generated(open)
		s.final = func() error { return c.service.Forward(ctx, open(), u.sequence, last) }
		return "passed on", s
	case n == 2:
		client := vat.ToClient(c.at.Vat(), open())
		return "capnpc-go", streamSender{
			item:  func(n uint32) error { return client.SendStreamCall(ctx, u.request(2, n)) },
			final: func() error { return itemError(await(client.SendCall(ctx, u.request(0, last)))) },
			end:   client.Release,
		}
	case n == 3 && c.name == "front":
		l := make(fixture.Listener)
		listener := closingOnce{l, sync.OnceValue(l.Close)}
		go vatwork.ServeTwoParty(c.front.node, listener, open())
		near, far := net.Pipe()
		l <- far
		conn := rpc.NewConn(rpc.NewStreamTransport(near), nil)
		client := conn.Bootstrap(ctx)
		_ = client.Resolve(ctx) // The calls have the same error.
		return "two-party", streamSender{
			item:  func(n uint32) error { client.SendCall(ctx, u.request(2, n)); return nil },
			final: func() error { return await(client.SendCall(ctx, u.request(0, last))) },
			end:   func() { conn.Close(); listener.Close() },
		}
	}
	return "generated", generated(open)
}

type closingOnce struct {
	fixture.Listener
	close func() error
}

func (l closingOnce) Close() error { return l.close() }

func (u *upload) request(ordinal uint16, number uint32) capnp.Send {
	return capnp.Send{
		Method: api.ReceiverMethods(nil, nil)[ordinal].Method, ArgsSize: capnp.ObjectSize{DataSize: 8, PointerCount: 1},
		PlaceArgs: func(s capnp.Struct) error { s.SetUint32(0, number); return s.SetText(0, u.sequence) },
	}
}

// itemError returns the error of an earlier item if go-capnp's client has refused a call because of it, and otherwise err. The client's
// own error hides the item's type.
func itemError(err error) error {
	for e := err; e != nil; e = errors.Unwrap(e) {
		if strings.HasPrefix(e.Error(), "stream error: ") && errors.Unwrap(e) != nil {
			err = errors.Unwrap(e)
		}
	}
	return err
}

func await(answer *capnp.Answer, release capnp.ReleaseFunc) error {
	defer release()
	_, err := answer.Struct()
	return err
}

func (c *caller) stream(ctx context.Context, r *rand.Rand) error {
	u := &upload{items: uint32(1 + r.IntN(childMailbox-2)), goes: r.IntN(3) == 0, ended: map[string]uint32{}}
	if r.IntN(3) == 0 {
		u.failing = 1 + r.Uint32N(u.items)
	}
	receiver, open, release := c.pickReceiver(ctx, r, u)
	defer release()
	sender, s := c.pickSender(ctx, r, u, open)
	defer s.end()
	u.sequence = c.unique(fmt.Sprintf("%sstream of %s to %s from %s", unordered, sender, receiver, c.name))
	c.uploads.Store(u.sequence, u)
	var err error
	for number := uint32(1); number <= u.items && err == nil; number++ {
		if err = s.item(number); r.IntN(10) == 0 {
			time.Sleep(pause(r))
		}
	}
	if err == nil {
		err = s.final()
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if err == nil && u.committed != u.items {
		c.fail("streams", "%s has succeeded with %d of %d items; item %d was to fail", u.sequence, u.committed, u.items, u.failing)
	}
	if text := fmt.Sprint(err); strings.Contains(text, errItem.Error()) || strings.Contains(text, "send the stream again") {
		return nil
	}
	return err
}
