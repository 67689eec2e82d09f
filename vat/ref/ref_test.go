package ref_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

// These tests use the package as generated code does.

func method(i uint16, name string) *capnp.Method {
	return &capnp.Method{InterfaceID: 0xf00d, MethodID: i, InterfaceName: "test.capnp:Shop", MethodName: name}
}

var (
	greet = method(0, "greet") // (name :Text) -> (text :Text)
	open  = method(1, "open")  // () -> (shop :Shop)
	ask   = method(2, "ask")   // (shop :Shop, name :Text) -> (text :Text)
	write = method(3, "write") // (data :Data) -> stream
	pass  = method(4, "pass")  // (name :Text) -> (text :Text), answered by another shop
	lend  = method(5, "lend")  // (name :Text) -> (shop :Shop, text :Text), which returns shop early
	one   = capnp.ObjectSize{PointerCount: 1}
	two   = capnp.ObjectSize{PointerCount: 2}
)

// A shop answers the calls of these tests.
type shop struct {
	greet func(ctx context.Context, name string) (string, error)
	write func(data []byte) error
	ended chan struct{} // closed by Shutdown; may be nil
	other ref.Ref
	heard chan string
	kept  context.Context
}

func (s *shop) Shutdown() {
	if s.ended != nil {
		close(s.ended)
	}
}

// anyShop is like a reference type that vatgen has generated.
type anyShop struct{ ref.Ref }

func newShop(s *shop) ref.Ref { return ref.New(methodsOf(nil, s), s) }

func methodsOf(all []ref.Method, s *shop) []ref.Method {
	return append(all,
		ref.Handle(greet, func(ctx context.Context, c *ref.Incoming) error {
			text, err := s.greet(ctx, c.Params().Text(0))
			if err != nil {
				return err
			}
			w := c.Results(one, len(text))
			w.SetText(0, text)
			return w.Err()
		}),
		ref.Handle(open, func(_ context.Context, c *ref.Incoming) error {
			w := c.Results(one, 0)
			w.SetRef(0, newShop(s))
			return w.Err()
		}),
		ref.Handle(ask, func(ctx context.Context, c *ref.Incoming) error {
			vat.Go(ctx)
			text, err := callGreet(ctx, c.Params().Ref(0), c.Params().Text(1))
			if err != nil {
				return err
			}
			w := c.Results(one, len(text))
			w.SetText(0, "asked: "+text)
			return w.Err()
		}),
		ref.Handle(pass, func(ctx context.Context, c *ref.Incoming) error {
			text, err := callGreet(vat.Tail(ctx), s.other, c.Params().Text(0))
			if err != nil {
				return err
			}
			c.Results(one, 0).SetText(0, text)
			return nil
		}),
		ref.Handle(lend, func(ctx context.Context, c *ref.Incoming) error {
			c.ResultRefs(0)
			if err := vat.ReturnEarly(ctx, s.other); err != nil {
				return err
			}
			text := <-s.heard
			w := c.Results(two, 0)
			w.SetRef(0, s.other)
			w.SetText(1, text)
			return w.Err()
		}),
		ref.Handle(write, func(_ context.Context, c *ref.Incoming) error { return s.write(c.Params().BorrowData(0)) }))
}

func callGreet(ctx context.Context, x ref.Ref, name string) (string, error) {
	c := ref.Begin(ctx, x, greet, one, len(name))
	c.Params().SetText(0, name)
	c.ReturnsText(0)
	r := c.Wait()
	defer c.End()
	return r.Text(0), r.Err()
}

func callOpen(ctx context.Context, x ref.Ref) ref.Ref {
	c := ref.Begin(ctx, x, open, capnp.ObjectSize{}, 0)
	shop := c.Ref(0)
	c.Send()
	return shop
}

func callAsk(ctx context.Context, x, shop ref.Ref, name string) (string, error) {
	c := ref.Begin(ctx, x, ask, two, len(name))
	c.Params().SetRef(0, shop)
	c.Params().SetText(1, name)
	r := c.Wait()
	defer c.End()
	return r.Text(0), r.Err()
}

func callWrite(ctx context.Context, x ref.Ref, data []byte) error {
	c := ref.Begin(ctx, x, write, one, len(data))
	c.Params().SetData(0, data)
	return c.Stream()
}

// postWrite sends write as a one-way message that is no item.
func postWrite(ctx context.Context, x ref.Ref, data []byte) error {
	c := ref.Begin(vat.OneWay(ctx), x, write, one, len(data))
	c.Params().SetData(0, data)
	return ref.Run(c)
}

func polite(_ context.Context, name string) (string, error) { return "Hello, " + name, nil }

// A pair is two vats, one of which serves a shop.
type pair struct {
	network        *transport.Memory
	server, client *vat.Vat
	shop           ref.Ref // the client's reference to it
}

// A starter starts a pair. newPair serves an object of ref.New, and newActorPair an actor.
type starter func(t *testing.T, s *shop, cfg vat.Config) pair

func newPair(t *testing.T, s *shop, cfg vat.Config) pair {
	cfg.Offer = newShop(s)
	return startPair(t, cfg)
}

// newActorPair is like newPair, but the shop is an actor.
func newActorPair(t *testing.T, s *shop, cfg vat.Config) pair {
	cfg.OfferBy = func(v *vat.Vat) (ref.Object, error) {
		return vat.Spawn[anyShop](v, methodsOf, func() *shop { return s }, vat.Named("shop"))
	}
	return startPair(t, cfg)
}

// forBoth runs a test with either starter.
func forBoth(t *testing.T, run func(*testing.T, starter)) {
	t.Run("object", func(t *testing.T) { run(t, newPair) })
	t.Run("actor", func(t *testing.T) { run(t, newActorPair) })
}

func startPair(t *testing.T, cfg vat.Config) pair {
	network := transport.NewMemory()
	p := pair{network: network, server: startIn(t, network, "server", cfg)}
	cfg.Offer, cfg.OfferBy = nil, nil
	p.client = startIn(t, network, "client", cfg)
	p.shop = vat.Bootstrap[anyShop](t.Context(), p.client, p.server.ID(), p.server.Addrs()...).Ref
	return p
}

func startIn(t *testing.T, network *transport.Memory, name string, cfg vat.Config) *vat.Vat {
	n, err := network.Vat(name, transport.Config{})
	if err != nil {
		t.Fatal(err)
	}
	cfg.Network, cfg.Directory = n, network
	v, err := vat.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		kernel.Of(v).Abort()
		time.Sleep(2 * time.Millisecond) // for a goroutine of the actor system: see host.NewSystem. A synctest bubble must not end before.
	})
	return v
}

func TestCall(t *testing.T) { forBoth(t, testCall) }

func testCall(t *testing.T, newPair starter) {
	p := newPair(t, &shop{greet: polite}, vat.Config{})
	for _, name := range []string{"world", strings.Repeat("long", 50_000)} {
		if got, err := callGreet(t.Context(), p.shop, name); got != "Hello, "+name || err != nil {
			t.Errorf("greet(%.10q) = %.30q, %v", name, got, err)
		}
	}
}

// TestWithoutVat calls an object that no vat knows.
func TestWithoutVat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newShop(&shop{greet: polite})
		if got, err := callGreet(t.Context(), callOpen(t.Context(), x), "you"); got != "Hello, you" || err != nil {
			t.Errorf("greet() = %q, %v", got, err)
		}
	})
}

// TestReferences passes an object to a vat, and uses it again.
func TestReferences(t *testing.T) { forBoth(t, testReferences) }

func testReferences(t *testing.T, newPair starter) {
	p := newPair(t, &shop{greet: polite}, vat.Config{})
	own := newShop(&shop{greet: func(context.Context, string) (string, error) { return "mine", nil }})
	for range 3 {
		if got, err := callAsk(t.Context(), p.shop, own, ""); got != "asked: mine" || err != nil {
			t.Errorf("ask() = %q, %v", got, err)
		}
	}
	if got, err := callGreet(t.Context(), own, ""); got != "mine" || err != nil {
		t.Errorf("greet() = %q, %v", got, err)
	}
	opened := callOpen(t.Context(), p.shop)
	if got, err := callAsk(t.Context(), opened, opened, "again"); got != "asked: Hello, again" || err != nil {
		t.Errorf("ask() = %q, %v", got, err)
	}
}

func TestErrors(t *testing.T) { forBoth(t, testErrors) }

func testErrors(t *testing.T, newPair starter) {
	p := newPair(t, &shop{greet: func(context.Context, string) (string, error) { return "", errors.New("closed") }}, vat.Config{})
	_, err := callGreet(t.Context(), p.shop, "")
	if want := "test.capnp:Shop.greet at server: closed"; err == nil || err.Error() != want {
		t.Errorf("greet() = %v, want %v", err, want)
	}
	_, err = callAsk(t.Context(), p.shop, p.shop, "")
	if want := "test.capnp:Shop.ask at server: closed"; err == nil || err.Error() != want {
		t.Errorf("ask() = %v, want %v", err, want)
	}
	if _, err = callGreet(t.Context(), ref.Ref{}, ""); err == nil || !strings.Contains(err.Error(), "null") {
		t.Errorf("greet() on null = %v", err)
	}
	p.shop.Release()
	if _, err = callGreet(t.Context(), p.shop, ""); err == nil || !strings.Contains(err.Error(), "released") {
		t.Errorf("greet() after Release = %v", err)
	}
}

// TestContext ends the context of a call, and the method sees that.
func TestContext(t *testing.T) { forBoth(t, testContext) }

func testContext(t *testing.T, newPair starter) {
	synctest.Test(t, func(t *testing.T) {
		ended := make(chan error, 1)
		p := newPair(t, &shop{greet: func(ctx context.Context, _ string) (string, error) {
			<-ctx.Done()
			ended <- ctx.Err()
			return "", ctx.Err()
		}}, vat.Config{})
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if _, err := callGreet(ctx, p.shop, ""); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("greet() = %v", err)
		}
		if err := <-ended; err == nil {
			t.Error("the context of the method has not ended")
		}
	})
}

// TestShutdown releases the reference to an object. The other vat keeps its own until that is garbage collected.
func TestShutdown(t *testing.T) {
	p := newPair(t, &shop{greet: polite}, vat.Config{})
	s := &shop{greet: polite, ended: make(chan struct{})}
	own := newShop(s)
	if _, err := callAsk(t.Context(), p.shop, own, ""); err != nil {
		t.Fatal(err)
	}
	own.Release()
	collectUntil(s.ended)
}

// collectUntil collects garbage until ended is closed.
func collectUntil(ended <-chan struct{}) {
	for {
		runtime.GC()
		select {
		case <-ended:
			return
		case <-time.After(time.Millisecond):
		}
	}
}

// TestKeptContext calls an object that keeps the context of a call from its own program. The object still shuts down.
func TestKeptContext(t *testing.T) {
	s := &shop{ended: make(chan struct{})}
	s.greet = func(ctx context.Context, name string) (string, error) {
		s.kept = ctx
		return name, nil
	}
	if _, err := callGreet(t.Context(), newShop(s), ""); err != nil {
		t.Fatal(err)
	}
	collectUntil(s.ended)
}

func TestStream(t *testing.T) { forBoth(t, testStream) }

func testStream(t *testing.T, newPair starter) {
	var sum atomic.Int64
	p := newPair(t, &shop{write: func(data []byte) error {
		if len(data) == 1 {
			return errors.New("full")
		}
		sum.Add(int64(len(data)))
		return nil
	}}, vat.Config{})
	data := make([]byte, 64<<10)
	for range 500 {
		if err := callWrite(t.Context(), p.shop, data); err != nil {
			t.Fatal(err)
		}
	}
	if err := p.shop.WaitStreaming(t.Context()); err != nil || sum.Load() != 500*int64(len(data)) {
		t.Errorf("%d bytes were written, %v", sum.Load(), err)
	}
	if err := callWrite(t.Context(), p.shop, data[:1]); err != nil {
		t.Error(err)
	}
	if err := p.shop.WaitStreaming(t.Context()); err == nil || !strings.Contains(err.Error(), "full") {
		t.Errorf("WaitStreaming() = %v", err)
	}
	if err := errors.Join(callWrite(t.Context(), p.shop, data), p.shop.WaitStreaming(t.Context())); err != nil {
		t.Errorf("after WaitStreaming has returned the error: %v", err)
	}
	for len(data) > 0 { // The calls after the one that fails are refused, until WaitStreaming returns the error.
		if err := callWrite(t.Context(), p.shop, data[:1]); err != nil {
			data = nil
		}
	}
	values := slices.Values([][]byte{{1, 2}, {3, 4}})
	send := func(ctx context.Context, data []byte) error { return callWrite(ctx, p.shop, data) }
	if err := ref.SendAll(t.Context(), p.shop, values, send); err == nil || !strings.Contains(err.Error(), "full") {
		t.Errorf("SendAll() = %v after a call that failed", err)
	}
	if err := ref.SendAll(t.Context(), p.shop, values, send); err != nil {
		t.Errorf("the next SendAll() = %v", err)
	}
}

// TestOrder makes calls from one goroutine, on a reference that has not arrived yet. They run in order.
func TestOrder(t *testing.T) { forBoth(t, testOrder) }

func testOrder(t *testing.T, newPair starter) {
	var got []string
	p := newPair(t, &shop{greet: func(_ context.Context, name string) (string, error) {
		got = append(got, name)
		return "", nil
	}}, vat.Config{})
	opened := callOpen(t.Context(), p.shop)
	var want []string
	var calls []*ref.Call
	for i := range 200 {
		c := ref.Begin(t.Context(), opened, greet, one, 0)
		want = append(want, fmt.Sprint(i))
		c.Params().SetText(0, want[i])
		c.Start()
		calls = append(calls, c)
	}
	for _, c := range calls {
		if err := c.Wait().Err(); err != nil {
			t.Fatal(err)
		}
		c.End()
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("the calls came as %v", got)
	}
}
