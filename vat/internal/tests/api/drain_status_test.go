package api

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"
	rpccp "capnproto.org/go/capnp/v3/std/capnp/rpc"

	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/kernel"
)

// A statusTap is a network that records the calls of drainStatus on its accepted connections, and their results.
type statusTap struct {
	transport.Network
	mu        sync.Mutex
	exchanges []string
}

func (n *statusTap) Accept() (transport.Conn, error) {
	conn, err := n.Network.Accept()
	if err != nil {
		return nil, err
	}
	return &tappedConn{Conn: conn, tap: n, requests: map[uint32]string{}}, nil
}

type tappedConn struct {
	transport.Conn
	tap      *statusTap
	requests map[uint32]string // by question; guarded by tap.mu
}

func (c *tappedConn) ReadFrame() (*capnp.Message, error) {
	frame, err := c.Conn.ReadFrame()
	if err == nil {
		c.record(frame)
	}
	return frame, err
}

func (c *tappedConn) WriteFrames(frames [][]byte) error {
	for _, bytes := range frames {
		if frame, err := capnp.Unmarshal(bytes); err == nil {
			c.record(frame)
		}
	}
	return c.Conn.WriteFrames(frames)
}

func (c *tappedConn) record(frame *capnp.Message) {
	c.tap.mu.Lock()
	defer c.tap.mu.Unlock()
	switch m, _ := rpccp.ReadRootMessage(frame); m.Which() {
	case rpccp.Message_Which_call:
		if call, _ := m.Call(); (rpc.Method{Interface: call.InterfaceId(), Ordinal: call.MethodId()}) == rpc.DrainStatus {
			params, _ := call.Params()
			c.requests[call.QuestionId()] = hexOfStruct(params)
		}
	case rpccp.Message_Which_return:
		r, _ := m.Return()
		if request, ok := c.requests[r.AnswerId()]; ok && r.Which() == rpccp.Return_Which_results {
			delete(c.requests, r.AnswerId())
			results, _ := r.Results()
			if x := request + " => " + hexOfStruct(results); !slices.Contains(c.tap.exchanges, x) {
				c.tap.exchanges = append(c.tap.exchanges, x)
			}
		}
	}
}

// hexOfStruct shows a struct's data section, and then the Data of each pointer in brackets, or "-" if that is null.
func hexOfStruct(p rpccp.Payload) (text string) {
	content, _ := p.Content()
	s := content.Struct()
	for i := range s.Size().DataSize {
		text += fmt.Sprintf("%02x", s.Uint8(capnp.DataOffset(i)))
	}
	for i := range s.Size().PointerCount {
		if field, _ := s.Ptr(i); field.IsValid() {
			text += fmt.Sprintf(" [%x]", field.Data())
		} else {
			text += " -"
		}
	}
	return "{" + text + "}"
}

// TestDrainStatusBytes pins the parameters and results of drainStatus, which vats of different releases exchange. A front vat
// passes a reader's calls on to a host, and asks the host about them. Each field is set in at least one of the exchanges.
func TestDrainStatusBytes(t *testing.T) {
	const both = "[0000000001000000]" // the questions of the two calls
	for name, want := range map[string][]string{
		"proxied": { // The host lists the subscriptions, is asked to end them after their backlog, and drops 20 values.
			"{} => {00000000000000000000000000000000 " + both + " - - " + both + "}",
			"{0400000000000000 " + both + " " + both + "} => {00000000000000000000000014000000 " + both + " - - " + both + "}",
		},
		"forwarded": {"{0200000000000000 - -} => {00000000000000000000000000000000 - - - -}"},
		"both stop": {"{} => {ffffffffffffffff0100000000000000 - [01000000] - -}"}, // The second call is still queued.
		"thorough":  {"{0100000000000000} => {00000000000000000000000000000000 " + both + " - " + both + " " + both + "}"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				var topic vat.Topic[uint32]
				tap := new(statusTap)
				network, err := w.memory.Vat("host", transport.Config{Name: "host"})
				if err != nil {
					w.Fatal(err)
				}
				tap.Network = network
				host, err := vat.New(vat.Config{
					Network: tap, Directory: w.memory, Logger: slog.New(slog.DiscardHandler),
					Offer: ticker.TickerFunc(func(ctx context.Context, to ticker.Subscriber) error {
						if name == "both stop" {
							time.Sleep(2 * time.Second)
							return nil
						}
						return topic.Subscribe(ctx, to.Update)
					}),
				})
				if err != nil {
					w.Fatal(err)
				}
				defer kernel.Of(host).Abort()
				var feed ticker.Ticker
				front := w.start("front", func(c *vat.Config, _ *transport.Config) {
					c.Bootstrap.Release()
					c.Bootstrap = capnp.Client{}
					c.ProxyCalls = name != "forwarded"
					c.Offer = ticker.TickerFunc(func(ctx context.Context, to ticker.Subscriber) error {
						return feed.Subscribe(vat.Tail(ctx), to)
					})
				})
				feed = vat.Bootstrap[ticker.Ticker](w.Context(), front.Vat, id("host"))
				reader := w.start("reader")
				view := vat.Bootstrap[ticker.Ticker](w.Context(), reader.Vat, id("front"))
				w.link("reader", "host").Hold()
				w.link("host", "reader").Hold()
				time.Sleep(time.Second)
				for range 2 {
					go view.Subscribe(w.Context(), ticker.SubscriberFunc(func(context.Context, uint32) error {
						time.Sleep(300 * time.Millisecond)
						return nil
					}))
					time.Sleep(100 * time.Millisecond)
				}
				for range 10 {
					topic.Publish(0)
				}

				switch name {
				case "thorough":
					topic.Close(nil)
					local := kernel.Of(front.Vat).Local
					stop := kernel.Of(front.Vat).Stop
					local.Loop.Run(func() { stop.FindLongLived(local.Core.Session(rpc.VatID(id("host")))) })
				case "both stop":
					go host.Shutdown(w.Context())
					time.Sleep(100 * time.Millisecond)
					fallthrough
				default:
					_ = front.Shutdown(w.Context())
				}
				time.Sleep(5 * time.Second)
				front.close()
				reader.close()
				tap.mu.Lock()
				defer tap.mu.Unlock()
				for _, x := range want {
					if !slices.Contains(tap.exchanges, x) {
						w.Errorf("no exchange %s among\n%s", x, strings.Join(tap.exchanges, "\n"))
					}
				}
			})
		})
	}
}
