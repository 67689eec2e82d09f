package interop

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
)

// A busy object runs nothing before open is closed.
type busy struct {
	*object
	open chan struct{}
}

func newBusy(open chan struct{}) testapi.Probe_Server {
	o := &object{live: new(atomic.Int32), down: make(chan struct{}), changed: make(chan struct{}, 1)}
	return busy{o, open}
}

func (b busy) Note(ctx context.Context, c testapi.Probe_note) error {
	<-b.open
	return b.object.Note(ctx, c)
}

// A front forwards its calls, with tail calls or with calls of its own.
type front struct {
	testapi.Probe_Server
	to    testapi.Probe
	tails bool
}

func (f front) Shutdown() { f.to.Release() }

func (f front) Note(ctx context.Context, c testapi.Probe_note) error {
	if f.tails {
		return vat.TailCall(ctx, c, f.to, testapi.Probe.Note, noting(c.Args().N()))
	}
	return note(ctx, f.to, c.Args().N())
}

func (f front) Notes(ctx context.Context, c testapi.Probe_notes) error {
	return vat.TailCall(ctx, c, f.to, testapi.Probe.Notes, nil)
}

// A shop makes references of several kinds for a vat.
type shop struct {
	t *testing.T
	v *vat.Vat
}

// spawned returns a new object that is an actor, and busy until open is closed.
func (s shop) spawned(open chan struct{}) testapi.Probe {
	return s.spawn(func() testapi.Probe_Server { return newBusy(open) })
}

func (s shop) spawn(produce func() testapi.Probe_Server) testapi.Probe {
	c, err := vat.Spawn[testapi.Probe](s.v, testapi.Probe_Methods, produce)
	if err != nil {
		s.t.Fatal(err)
	}
	return c
}

// elsewhere returns a reference to the bootstrap capability of another vat, which is busy until open is closed.
func (s shop) elsewhere(memory *transport.Memory, open chan struct{}) testapi.Probe {
	other, _ := newVat(s.t, "other", func(c *vat.Config) {
		c.Bootstrap.Release()
		c.Bootstrap, c.Network = capnp.Client{}, vatOf(s.t, memory, "other")
		c.Serve = func(v *vat.Vat) (capnp.Client, error) { return capnp.Client(shop{s.t, v}.spawned(open)), nil }
	})
	return testapi.Probe(s.v.Bootstrap(context.Background(), other.ID()))
}

func vatOf(t *testing.T, memory *transport.Memory, name string) transport.Network {
	network, err := memory.Vat(name, transport.Config{Name: name})
	if err != nil {
		t.Fatal(err)
	}
	return network
}

// TestCppForgets lets the C++ library, of a version before 1.0, make 1,000 calls and drop their promises at once. All calls
// run in order, whatever they wait for, as they do if the server is a C++ program.
func TestCppForgets(t *testing.T) {
	program(t)
	for _, tt := range []struct {
		name string
		// makes returns the capability that the peer calls. open is closed when all calls have arrived and are
		// finished.
		makes func(s shop, memory *transport.Memory, open chan struct{}) testapi.Probe
	}{
		{"object", func(s shop, _ *transport.Memory, open chan struct{}) testapi.Probe {
			return testapi.Probe_ServerToClient(newBusy(open))
		}},
		{"actor", func(s shop, _ *transport.Memory, open chan struct{}) testapi.Probe { return s.spawned(open) }},
		{"object of another vat", shop.elsewhere},
		{"promise", func(s shop, _ *transport.Memory, open chan struct{}) testapi.Probe {
			p, r := vat.NewPromise[testapi.Probe](s.v)
			go func() {
				<-open
				r.Fulfill(s.spawned(open))
			}()
			return p
		}},
		{"promise of an object of another vat", func(s shop, memory *transport.Memory, open chan struct{}) testapi.Probe {
			p, r := vat.NewPromise[testapi.Probe](s.v)
			to := s.elsewhere(memory, open)
			go func() {
				<-open
				r.Fulfill(to)
			}()
			return p
		}},
		{"relay", func(s shop, memory *transport.Memory, open chan struct{}) testapi.Probe {
			c, relay := vat.NewRelay[testapi.Probe](s.v)
			to := s.elsewhere(memory, open)
			go func() {
				<-open
				relay.Connect(capnp.Client(to))
				<-relay.Unused()
				relay.End(errors.New("unused"))
			}()
			return c
		}},
		{"tail calls", func(s shop, memory *transport.Memory, open chan struct{}) testapi.Probe {
			to := s.elsewhere(memory, open)
			return s.spawn(func() testapi.Probe_Server { return front{to: to, tails: true} })
		}},
		{"calls that the method makes", func(s shop, memory *transport.Memory, open chan struct{}) testapi.Probe {
			to := s.elsewhere(memory, open)
			return s.spawn(func() testapi.Probe_Server { return front{to: to} })
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			memory := transport.NewMemory()
			v, o := newVat(t, "vat", func(c *vat.Config) { c.Network, c.Directory = vatOf(t, memory, "vat"), memory })
			open := make(chan struct{})
			o.held = tt.makes(shop{t, v}, memory, open)
			l := listen(t)
			serve(t, v, l)
			p := start(t, "call", l.Addr().String(), "forget")
			p.wantLines("forgotten")
			close(open)
			p.wait()
			o.held.Release() // The other vat's tables are checked before o is shut down.
			o.held = testapi.Probe{}
		})
	}
}
