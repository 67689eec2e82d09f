package api

import (
	"log/slog"
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"
	"capnproto.org/go/capnp/v3/std/capnp/rpc"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
	"github.com/vatwork/vatwork/vat/kernel"
)

// TestTurnPanics makes a host panic while it handles a message from Bob, or sends him one. The
// session with Bob ends, and the session with Carol continues.
func TestTurnPanics(t *testing.T) {
	for _, tt := range []struct {
		name string
		with func(*vat.Config)
	}{
		{"received", func(cfg *vat.Config) {
			offer := cfg.BootstrapFor
			cfg.BootstrapFor = func(peer transport.VatID) capnp.Client {
				if peer.Short() == "bob" {
					panic("on purpose")
				}
				return offer(peer)
			}
		}},
		{"sent", func(cfg *vat.Config) {
			cfg.Tap = func(e vat.TapEvent) {
				if e.Out && e.Peer.Name == "bob" && e.Message.Which() == rpc.Message_Which_return {
					panic("on purpose")
				}
			}
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			memory := transport.NewMemory()
			start := func(name string, cfg vat.Config) *vat.Vat {
				var err error
				if cfg.Network, err = memory.Vat(name, transport.Config{Name: name}); err != nil {
					t.Fatal(err)
				}
				cfg.Directory, cfg.Logger = memory, slog.New(slog.DiscardHandler)
				v, err := vat.New(cfg)
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { kernel.Of(v).Abort() })
				return v
			}
			cfg := vat.Config{BootstrapFor: func(transport.VatID) capnp.Client {
				return capnp.Client(testapi.Probe_ServerToClient(&keeper{}))
			}}
			tt.with(&cfg)
			host := start("host", cfg)
			note := func(v *vat.Vat) error {
				c := testapi.Probe(v.Bootstrap(t.Context(), host.ID()))
				defer c.Release()
				note, release := c.Note(t.Context(), nil)
				defer release()
				_, err := note.Struct()
				return err
			}
			bob, carol := start("bob", vat.Config{}), start("carol", vat.Config{})
			if err := note(carol); err != nil {
				t.Errorf("the call of Carol fails with %v", err)
			}
			if err := note(bob); exc.TypeOf(err) != exc.Disconnected || !strings.Contains(err.Error(), "internal error: on purpose") {
				t.Errorf("the call of Bob fails with %v, want the panic", err)
			}
			if err := note(carol); err != nil {
				t.Errorf("the second call of Carol fails with %v", err)
			}
		})
	}
}
