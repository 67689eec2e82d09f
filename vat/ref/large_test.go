package ref_test

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"testing"

	"capnproto.org/go/capnp/v3/std/capnp/rpc"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

var echo = method(6, "echo") // (data :Data) -> (data :Data)

// TestLargeDataStays makes large calls whose memory is reused at once. Data that is still read must not change: parameters while a
// method runs, results that a program borrows, messages that a tap reads, and messages that wait for a peer when their call is
// canceled. With the race detector, released memory is overwritten, too.
func TestLargeDataStays(t *testing.T) {
	const callers, calls = 8, 30
	served := ref.New([]ref.Method{ref.Handle(echo, func(ctx context.Context, c *ref.Incoming) error {
		c.LendTo(vat.StreamTo(nil))
		data := c.Params().BorrowData(0)
		vat.Go(ctx) // The next calls arrive while this one has its parameters.
		first := data[0]
		w := c.Results(one, len(data))
		w.SetData(0, data)
		if !isAll(data, first) {
			return errors.New("the parameters have changed")
		}
		return w.Err()
	})}, nil)
	server, client := startTCP(t, "server", vat.Config{Offer: served}), startTCP(t, "client", vat.Config{Tap: func(e vat.TapEvent) {
		if data := dataIn(e.Message); len(data) > 0 && !isAll(data, data[0]) {
			t.Errorf("the tap sees a message that has changed: out %v", e.Out)
		}
	}})
	x := vat.Bootstrap[anyShop](t.Context(), client, server.ID(), server.Addrs()...).Ref
	var all sync.WaitGroup
	for n := range callers {
		all.Go(func() {
			for i := range calls {
				if err := echoLarge(t.Context(), x, byte(1+n*calls+i), 1<<(10+(n+i)%11), i%3 == 0); err != nil {
					t.Errorf("caller %d, call %d: %v", n, i, err)
				}
			}
		})
	}
	all.Wait()
}

// echoLarge calls x with size bytes of one value. It makes another call while it borrows the results, or cancels the first one.
func echoLarge(ctx context.Context, x ref.Ref, value byte, size int, cancels bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	data := bytes.Repeat([]byte{value}, size)
	c := ref.Begin(ctx, x, echo, one, len(data))
	c.Params().SetData(0, data)
	c.Start()
	clear(data) // It belongs to the caller again.
	if cancels {
		cancel()
	}
	r := c.Wait()
	defer c.End()
	got := r.BorrowData(0)
	if cancels && errors.Is(r.Err(), context.Canceled) {
		return nil
	}
	if size > 1<<10 {
		if err := echoLarge(ctx, x, value+100, size/2, false); err != nil && !cancels {
			return err
		}
	}
	if r.Err() == nil && (len(got) != size || !isAll(got, value)) {
		return errors.New("the results have changed")
	}
	return r.Err()
}

func isAll(data []byte, value byte) bool { return bytes.Count(data, []byte{value}) == len(data) }

// dataIn returns the data in a Call or a Return of echo.
func dataIn(m rpc.Message) []byte {
	var payload rpc.Payload
	switch m.Which() {
	case rpc.Message_Which_call:
		call, _ := m.Call()
		payload, _ = call.Params()
	case rpc.Message_Which_return:
		if ret, _ := m.Return(); ret.Which() == rpc.Return_Which_results {
			payload, _ = ret.Results()
		}
	}
	content, _ := payload.Content()
	data, _ := content.Struct().Ptr(0)
	return data.Data()
}

// startTCP starts a vat that listens on a port of its own.
func startTCP(t *testing.T, name string, cfg vat.Config) *vat.Vat {
	var err error
	if cfg.Network, err = transport.ListenPlain("127.0.0.1:0", name, transport.Config{}); err != nil {
		t.Fatal(err)
	}
	v, err := vat.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { kernel.Of(v).Abort() })
	return v
}
