package gocapnp

import (
	"context"
	"log/slog"
	"os"
	"slices"
	"sync"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/driver"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// traced makes the tests log all messages: T=1 go test -v.
var traced = os.Getenv("T") != ""

// A world has vats that are connected without a network: a frame is decoded as a turn of its receiver.
type world struct {
	t    testing.TB
	vats sync.Map // of *testVat, by their ids

	limits session.Limits // of new vats
}

type testVat struct {
	*Adapter
	world     *world
	id        rpc.VatID
	codec     *wire.Codec
	bootstrap graph.Destination
}

func newWorld(t testing.TB) *world { return &world{t: t} }

func (w *world) at(id rpc.VatID) *testVat {
	x, _ := w.vats.Load(id)
	return x.(*testVat)
}

// vat starts a vat that offers bootstrap, of which it takes ownership.
func (w *world) vat(id rpc.VatID, bootstrap capnp.Client) *testVat {
	x := &testVat{world: w, id: id, codec: &wire.Codec{Self: id, Capabilities: 4096}}
	core := driver.NewCore(session.Config{
		ID:        id,
		Limits:    w.limits,
		Bootstrap: func(rpc.VatID) graph.Destination { return x.bootstrap.Hold() },
	})
	x.Adapter = New(engine.Config{
		Driver: driver.Config{Core: core, Connections: x, Logger: slog.Default()}, NameOf: func(m capnp.Method) capnp.Method { return m },
	})
	x.bootstrap = x.Find(bootstrap)
	w.vats.Store(id, x)
	w.t.Cleanup(func() {
		bootstrap.Release()
		x.Adapter.Close()
	})
	return x
}

// reach returns the bootstrap capability of the vat with the given id.
func (x *testVat) reach(id rpc.VatID) (c capnp.Client) {
	done := make(chan struct{})
	x.Loop.Do(turns.Func(func() {
		c = x.Client(x.Core.Session(id).Bootstrap())
		close(done)
	}))
	<-done
	return c
}

// through returns a client for c whose calls go through the vat.
func (x *testVat) through(c capnp.Client) (own capnp.Client) {
	x.Loop.Run(func() { own = x.Client(x.Target(c)) })
	return own
}

// Connect implements Connections.
func (x *testVat) Connect(s *session.Session) turns.Task {
	return task(func() { x.Loop.Do(turns.Func(func() { s.Open(session.AllFeatures) })) })
}

// Send implements Connections.
func (x *testVat) Send(s *session.Session) turns.Task {
	var frames [][]byte
	for _, m := range s.Take(nil) {
		if traced {
			x.world.t.Logf("%s > %s: %+v", x.id, s.Peer(), m)
		}
		b, err := x.codec.Append(nil, &m)
		if err != nil {
			x.world.t.Errorf("Append(%+v) = %v", m, err)
		}
		frames = append(frames, b)
	}
	y := x.world.at(s.Peer())
	y.Loop.Post(&arrival{y, x.id, frames})
	return nil
}

// AwaitRoom implements Connections.
func (x *testVat) AwaitRoom(context.Context, *session.Session) error { return nil }

// PeerOf implements Connections.
func (x *testVat) PeerOf(*session.Session) (rpc.VatID, string) { return "", "" }

// Close implements Connections.
func (x *testVat) Close(*session.Session) turns.Task { return nil }

type task func()

func (f task) Do() { f() }

type arrival struct {
	to     *testVat
	from   rpc.VatID
	frames [][]byte
}

func (a *arrival) Handle() {
	for _, b := range a.frames {
		frame, err := capnp.Unmarshal(slices.Clone(b))
		if err != nil {
			a.to.world.t.Errorf("Unmarshal() = %v", err)
			return
		}
		var m rpc.Message
		if err := a.to.codec.Decode(frame, &m); err != nil {
			a.to.world.t.Errorf("Decode() = %v", err)
			return
		}
		s := a.to.Core.Session(a.from)
		s.Open(session.AllFeatures) // unless it is open
		s.Receive(&m)
	}
	a.to.Core.EndRead()
}
