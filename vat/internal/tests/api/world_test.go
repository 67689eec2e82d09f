package api

import (
	"io"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/core/capability/capnpbugs"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
	"github.com/vatwork/vatwork/vat/kernel"
)

// A world has vats that are connected in memory, and run in the fake time of synctest. At the end
// of a test it checks that their tables are empty.
type world struct {
	*testing.T
	memory  *transport.Memory
	members []*member
}

// A member is a vat that offers a probe.
type member struct {
	*vat.Vat
	world   *world
	object  *probe
	local   testapi.Probe   // for object
	reached []testapi.Probe // released at the end of the test
	closed  bool            // then its tables are not checked
}

// inWorld runs f with vats of the given names.
func inWorld(t *testing.T, f func(w *world), names ...string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, memory: transport.NewMemory()}
		for _, name := range names {
			w.start(name)
		}
		t.Cleanup(w.end)
		f(w)
	})
}

func id(name string) transport.VatID { return transport.VatID("plain:" + name) }

// start starts a vat, after the functions in with have changed its configuration.
func (w *world) start(name string, with ...func(*vat.Config, *transport.Config)) *member {
	w.Helper()
	m := &member{world: w}
	m.object, m.local = newProbe()
	cfg := vat.Config{
		Directory: w.memory, Bootstrap: capnp.Client(m.local.AddRef()), Logger: slog.New(slog.NewTextHandler(io.Discard, nil)),
	}
	if !capnpbugs.AreWorkedAround() { // Without package capnpbugs, only schemas have the names of methods.
		cfg.Schemas = append(cfg.Schemas, testapi.RegisterSchema)
	}
	ofNetwork := transport.Config{Name: name}
	for _, f := range with {
		f(&cfg, &ofNetwork)
	}
	var err error
	if cfg.Network, err = w.memory.Vat(name, ofNetwork); err != nil {
		w.Fatal(err)
	}
	if m.Vat, err = vat.New(cfg); err != nil {
		w.Fatal(err)
	}
	w.members = append(w.members, m)
	return m
}

// at returns the vat with that name. If it was restarted, this is the latest one.
func (w *world) at(name string) *member {
	w.Helper()
	for _, m := range slices.Backward(w.members) {
		if m.ID() == id(name) {
			return m
		}
	}
	w.Fatalf("there is no vat %q", name)
	return nil
}

func (w *world) link(from, to string) *transport.Link { return w.memory.Link(id(from), id(to)) }

// reach returns the bootstrap capability of another vat. It is released at the end.
func (m *member) reach(name string) testapi.Probe {
	p := testapi.Probe(m.Bootstrap(m.world.Context(), id(name)))
	m.reached = append(m.reached, p)
	return p
}

// connected is like reach, but waits until the session is open and the capability has arrived.
func (m *member) connected(name string) testapi.Probe {
	m.world.Helper()
	p := m.reach(name)
	if err := p.Resolve(m.world.Context()); err != nil {
		m.world.Fatalf("Resolve() of the bootstrap capability of %s = %v", name, err)
	}
	return p
}

// sessions returns how many sessions m has.
func (m *member) sessions() (n int) {
	synctest.Wait()
	for _, c := range m.Tree().Children {
		if c.Kind == "session" {
			n++
		}
	}
	return n
}

// close closes m before the end of the test.
func (m *member) close() {
	m.closed = true
	if err := kernel.Of(m.Vat).Abort(); err != nil {
		m.world.Errorf("Close() of %s = %v", m.ID(), err)
	}
}

func (w *world) end() {
	for _, m := range w.members {
		for _, p := range m.reached {
			p.Release()
		}
		m.object.keep(testapi.Probe{})
	}
	synctest.Wait()
	for _, m := range w.members {
		if !m.closed && !m.Tables().Empty() && !w.Failed() {
			w.Errorf("%s holds %+v in the end\n%s", m.ID(), m.Tables(), m.Tree())
		}
	}
	for _, m := range w.members {
		m.local.Release()
		m.close()
	}
	time.Sleep(time.Second) // protoactor counts dead letters by the clock
}

// wantError checks the type of an exception, and that its text contains text.
func (w *world) wantError(what string, err error, typ exc.Type, text string) {
	w.Helper()
	if err == nil || exc.TypeOf(err) != typ || !strings.Contains(err.Error(), text) {
		w.Errorf("%s = %v (%v), want an exception of type %v with %q", what, err, exc.TypeOf(err), typ, text)
	}
}

// receive returns the next value of ch, or the zero value if ch is closed. It fails the test after
// an hour of fake time: synctest reports no deadlock while a vat has timers.
func receive[T any](w *world, what string, ch <-chan T) (x T) {
	w.Helper()
	select {
	case x = <-ch:
	case <-time.After(time.Hour):
		w.Fatalf("no %s within an hour", what)
	}
	return x
}
