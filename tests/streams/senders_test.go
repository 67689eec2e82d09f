package streams_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/rpc"
	"github.com/coder/websocket"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/tests/twoparty"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/web"
)

// An upload is one sender's reference to the file. Neither function waits for earlier items by itself.
type upload struct {
	write func(n uint32) error
	done  func() (count uint32, _ error)
	reset func() error // WaitStreaming; nil for senders that don't have it
}

type uploader struct {
	name string
	// prepare starts the nodes that the sender needs. Each call of its result opens another reference.
	prepare func(w *world) func() upload
	passes  bool // The final call passes the reference to a store at another node, which calls done.
}

func generated(ctx context.Context, u twoparty.Upload) upload {
	return upload{
		func(n uint32) error { return u.Write(ctx, n) },
		func() (uint32, error) { return u.Done(ctx) },
		func() error { return u.WaitStreaming(ctx) },
	}
}

func from(s sender) func(*world) func() upload {
	return func(w *world) func() upload {
		open := s(w, "a")
		return func() upload { return generated(w.Context(), open()) }
	}
}

// retrying is an interceptor that repeats a failed call. That must not get past a stream's error.
func retrying(ctx context.Context, call vat.ClientCall, next func(context.Context) error) error {
	if err := next(ctx); err == nil || call.Stream != nil || call.Method.MethodName != "done" {
		return err
	}
	return next(ctx)
}

func throughInterceptor(w *world, _ string) func() twoparty.Upload {
	return at(w, w.Start("retrying", quiet, func(c *vatwork.Config) { c.ClientInterceptors = []vat.ClientInterceptor{retrying} }))
}

// byGoroutines sends each item from a new goroutine.
func byGoroutines(w *world) func() upload {
	return func() upload {
		u := generated(w.Context(), w.open(w.front))
		return upload{onNewGoroutine(u.write), u.done, u.reset}
	}
}

func onNewGoroutine(write func(uint32) error) func(uint32) error {
	return func(n uint32) (err error) {
		var one sync.WaitGroup
		one.Go(func() { err = write(n) })
		one.Wait()
		return err
	}
}

// viaFront sends from another node, through the reference of front.
func viaFront(w *world) func() upload {
	node := w.Start("guest", quiet)
	return func() upload {
		w.offer("front", "lender", plainObject(writer{next: w.open(w.front)}))
		return generated(w.Context(), w.lookup(node, "lender").Open(w.Context()))
	}
}

// committed returns the count that the store has got.
func (w *world) committed(err error) (uint32, error) {
	count, _ := w.store.take()
	return count, err
}

func passedInCall(w *world) func() upload {
	return func() upload {
		u := w.open(w.front)
		return upload{generated(w.Context(), u).write, func() (uint32, error) {
			return w.committed(w.lookup(w.front, "store").Feed(w.Context(), u))
		}, generated(w.Context(), u).reset}
	}
}

// A lender returns an upload.
type lender struct {
	twoparty.UploadServer
	open func(context.Context) (twoparty.Upload, error)
}

func (l lender) Open(ctx context.Context) (twoparty.Upload, error) { return l.open(ctx) }

func passedInResults(w *world) func() upload {
	return func() upload {
		u := w.open(w.front)
		x := plainObject(lender{open: func(context.Context) (twoparty.Upload, error) { return u, nil }})
		w.offer("front", "lender", x)
		l := w.lookup(w.Node("store"), "lender")
		write := onNewGoroutine(generated(w.Context(), u).write) // Otherwise this goroutine would get the error, too.
		return upload{write, func() (uint32, error) { return l.Open(w.Context()).Done(w.Context()) }, generated(w.Context(), u).reset}
	}
}

func request(ordinal uint16, n uint32) capnp.Send {
	return capnp.Send{
		Method:    capnp.Method{InterfaceID: twoparty.AliasID, MethodID: ordinal},
		ArgsSize:  capnp.ObjectSize{DataSize: 8},
		PlaceArgs: func(s capnp.Struct) error { s.SetUint32(0, n); return nil },
	}
}

func countOf(answer *capnp.Answer, release capnp.ReleaseFunc) (uint32, error) {
	defer release()
	results, err := answer.Struct()
	return results.Uint32(0), err
}

// finalCall returns the done function for a client of go-capnp. store may be null.
func (w *world) finalCall(c, store capnp.Client) func() (uint32, error) {
	if !store.IsValid() {
		return func() (uint32, error) { return countOf(c.SendCall(w.Context(), request(1, 0))) }
	}
	feed := capnp.Send{Method: request(3, 0).Method, ArgsSize: capnp.ObjectSize{PointerCount: 1}, PlaceArgs: func(s capnp.Struct) error {
		return s.SetPtr(0, capnp.NewInterface(s.Segment(), s.Message().CapTable().Add(c.AddRef())).ToPtr())
	}}
	return func() (uint32, error) {
		_, err := countOf(store.SendCall(w.Context(), feed))
		return w.committed(err)
	}
}

// capnpc sends as the code of capnpc-go does.
func capnpc(passes bool) func(*world) func() upload {
	return func(w *world) func() upload {
		var store capnp.Client
		if passes {
			store = vat.ToClient(w.front.Vat(), w.lookup(w.front, "store"))
		}
		return func() upload {
			c := vat.ToClient(w.front.Vat(), w.open(w.front))
			return upload{func(n uint32) error { return c.SendStreamCall(w.Context(), request(0, n)) }, w.finalCall(c, store), nil}
		}
	}
}

// A gateway is what two-party peers and pages get first. Open returns a new reference to the file, and Feed goes to the store.
type gateway struct {
	lender
	store twoparty.Upload
}

func (g gateway) Feed(ctx context.Context, u twoparty.Upload) error {
	return g.store.Feed(vat.Tail(ctx), u)
}

func (w *world) gatewayAt(node *vatwork.Node) twoparty.Upload {
	open := func(context.Context) (twoparty.Upload, error) { return w.open(node), nil }
	return plainObject(gateway{lender{open: open}, w.lookup(node, "store")})
}

func pipeListener() (fixture.Listener, net.Listener) {
	l := make(fixture.Listener)
	return l, listener{l, sync.OnceValue(l.Close)}
}

func dialPipe(l fixture.Listener) net.Conn {
	near, far := net.Pipe()
	l <- far
	return near
}

// standard sends as the C++ library does: it leaves it to the server to fail the final call. It pipelines its items on the result of open.
func standard(hasSchema, passes bool) func(*world) func() upload {
	return func(w *world) func() upload {
		node := w.Start(fmt.Sprint("gateway-", hasSchema, "-", passes), quiet)
		if hasSchema {
			node.Vat().AddSchemas(twoparty.RegisterAlias)
		}
		dial, l := pipeListener()
		go vatwork.ServeTwoParty(node, l, w.gatewayAt(node))
		return func() upload {
			conn := rpc.NewConn(rpc.NewStreamTransport(dialPipe(dial)), nil)
			w.Cleanup(func() { conn.Close() })
			root, store := conn.Bootstrap(w.Context()), capnp.Client{}
			fixture.Check(w.T, root.Resolve(w.Context()))
			if passes {
				store = root
			}
			answer, _ := root.SendCall(w.Context(), request(2, 0))
			c := answer.Field(0, nil).Client().AddRef()
			return upload{func(n uint32) error { c.SendCall(w.Context(), request(0, n)); return nil }, w.finalCall(c, store), nil}
		}
	}
}

// page sends Cap'n Web's messages, and asks only for the result of the final call.
func page(passes bool) func(*world) func() upload {
	return func(w *world) func() upload {
		objects := web.NewHandler(w.front, web.Options{Logger: slog.New(slog.DiscardHandler)})
		fixture.Check(w.T, web.Publish(objects, "gateway", w.gatewayAt(w.front), twoparty.RegisterSchema))
		dial, l := pipeListener()
		server := &http.Server{Handler: objects}
		go server.Serve(l)
		w.Cleanup(func() { server.Close() })
		transport := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return dialPipe(dial), nil }}
		return func() upload {
			c, _, err := websocket.Dial(w.Context(), "http://localhost/gateway", &websocket.DialOptions{HTTPClient: &http.Client{Transport: transport}})
			fixture.Check(w.T, err)
			w.Cleanup(func() { c.CloseNow() })
			received := make(chan string, 100)
			go func() {
				defer close(received)
				for _, m, err := c.Read(w.Context()); err == nil; _, m, err = c.Read(w.Context()) {
					received <- string(m)
				}
			}()
			pushed := 0
			push := func(expression string) error {
				pushed++
				return c.Write(w.Context(), websocket.MessageText, []byte(`["push",`+expression+`]`))
			}
			fixture.Check(w.T, push(`["pipeline",0,["open"],[]]`))
			final := `["pipeline",1,["done"],[]]`
			if passes {
				final = `["pipeline",0,["feed"],[["pipeline",1]]]`
			}
			write := func(n uint32) error { return push(fmt.Sprintf(`["pipeline",1,["write"],[%d]]`, n)) }
			return upload{write, func() (count uint32, err error) {
				if err = cmp.Or(push(final), c.Write(w.Context(), websocket.MessageText, fmt.Appendf(nil, `["pull",%d]`, pushed))); err != nil {
					return 0, err
				}
				result, isResolved := strings.CutPrefix(<-received, fmt.Sprintf(`["resolve",%d,`, pushed))
				if !isResolved {
					err = errors.New(result)
				}
				if passes {
					return w.committed(err)
				}
				_, _ = fmt.Sscan(strings.TrimSuffix(result, "]"), &count)
				return count, err
			}, nil}
		}
	}
}

var uploaders = []uploader{
	{name: "member", prepare: from(member)},
	{name: "host", prepare: from(firstHost)},
	{name: "client", prepare: from(client)},
	{name: "interceptor", prepare: from(throughInterceptor)},
	{name: "goroutines", prepare: byGoroutines},
	{name: "another node's reference", prepare: viaFront},
	{name: "passed in results", prepare: passedInResults},
	{name: "passed in a call", prepare: passedInCall, passes: true},
	{name: "capnpc-go", prepare: capnpc(false)},
	{name: "capnpc-go passes", prepare: capnpc(true), passes: true},
	{name: "two-party", prepare: standard(true, false)},
	{name: "two-party passes", prepare: standard(true, true), passes: true},
	{name: "two-party without schema", prepare: standard(false, false)},
	{name: "two-party without schema passes", prepare: standard(false, true), passes: true},
	{name: "page", prepare: page(false)},
	{name: "page passes", prepare: page(true), passes: true},
}
