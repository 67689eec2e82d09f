package api

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"testing"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/rpc"

	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
	"github.com/vatwork/vatwork/vat/kernel"
)

// A fullDisk is a server of capnpc-go's code whose items fail once it is released.
type fullDisk struct {
	testapi.Probe_Server
	released chan struct{}
	inner    testapi.Probe
}

func (d fullDisk) Write(_ context.Context, call testapi.Probe_write) error {
	call.Go()
	<-d.released
	return errors.New("the disk is full")
}

func (fullDisk) Note(context.Context, testapi.Probe_note) error { return nil }

// Promise writes an item to inner, and returns that.
func (d fullDisk) Promise(ctx context.Context, call testapi.Probe_promise) error {
	results, err := call.AllocResults()
	return errors.Join(err, write(context.WithoutCancel(ctx), d.inner, 1), results.SetProbe(d.inner.AddRef()))
}

func errorOfNote(ctx context.Context, p testapi.Probe) error {
	answer, release := p.Note(ctx, nil)
	defer release()
	_, err := answer.Struct()
	return err
}

// serveWithoutSchema serves the result of create to a client of go-capnp's rpc package.
func serveWithoutSchema(t *testing.T, create func(*vat.Vat) testapi.Probe) testapi.Probe {
	v := fixture.Must(vat.New(vat.Config{Logger: slog.New(slog.DiscardHandler)}))
	t.Cleanup(func() { kernel.Of(v).Abort() })
	p, l := create(v), fixture.Must(net.Listen("tcp", "127.0.0.1:0"))
	go v.ServeTwoPartyWith(l, vat.TwoPartyOptions{BootstrapFor: func(transport.VatID) capnp.Client { return capnp.Client(p) }})
	conn := rpc.NewConn(rpc.NewStreamTransport(fixture.Must(net.Dial("tcp", l.Addr().String()))), nil)
	t.Cleanup(func() { conn.Close() })
	c := conn.Bootstrap(t.Context())
	fixture.Check(t, c.Resolve(t.Context()))
	return testapi.Probe(c)
}

// The vat tells the streaming methods of capnpc-go's servers by their types.
func TestStreamToCapnpcServerNeedsNoSchema(t *testing.T) {
	d := fullDisk{released: make(chan struct{})}
	close(d.released)
	for name, create := range map[string]func(*vat.Vat) testapi.Probe{
		"plain": func(*vat.Vat) testapi.Probe { return testapi.Probe_ServerToClient(d) },
		"actor": func(v *vat.Vat) testapi.Probe {
			return fixture.Must(vat.Spawn[testapi.Probe](v, testapi.Probe_Methods, func() testapi.Probe_Server { return d }))
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := serveWithoutSchema(t, create)
			fixture.Check(t, write(t.Context(), p.AddRef(), 1)) // Another client, so that p doesn't get the error by itself.
			fixture.WantError(t, errorOfNote(t.Context(), p), "the disk is full")
		})
	}
}

func TestCapnpcResultsPassStreamOn(t *testing.T) {
	d := fullDisk{released: make(chan struct{})}
	p := serveWithoutSchema(t, func(v *vat.Vat) testapi.Probe {
		inner := fixture.Must(vat.Spawn[testapi.Probe](v, testapi.Probe_Methods, func() testapi.Probe_Server { return d }))
		return testapi.Probe_ServerToClient(fullDisk{inner: inner})
	})
	answer, release := p.Promise(t.Context(), nil)
	defer release()
	returned := fixture.Must(answer.Struct()).Probe()
	close(d.released)
	fixture.WantError(t, errorOfNote(t.Context(), returned), "the disk is full")
}
