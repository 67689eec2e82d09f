package suite

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/vatwork/vatwork/bench/systems"
	"github.com/vatwork/vatwork/bench/wire"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// setUpNarrowed adds calls on one object in another process, by a plain reference and by a narrowed one. Both have reached their caller by
// two handoffs.
func setUpNarrowed(ctx context.Context, s *benchRun) error {
	host, err := s.peer(Role{System: systems.Vatwork.Name, Transport: systems.TCP}, 2)
	if err != nil {
		return err
	}
	id, address, _ := strings.Cut(host.addr, "|")
	for _, kind := range []string{"plain", "narrowed"} {
		system := systems.Vatwork.Name
		if kind != "plain" {
			system += "-" + kind
		}
		from, err := s.startVat("bob-"+kind, func(bob *vat.Vat) (ref.Object, error) {
			echo := vat.Bootstrap[wire.Echo](ctx, bob, transport.VatID(id), address)
			if kind == "plain" {
				return echo, nil
			}
			narrowed, _, err := vat.Narrow(ctx, bob, echo, vat.Only(wire.EchoMethods, "echo"))
			return narrowed, err
		})
		var echo wire.Echo
		for _, name := range []string{"dave-", "alice-"} {
			if err != nil {
				return err
			}
			from, err = s.startVat(name+kind, func(v *vat.Vat) (ref.Object, error) {
				echo = vat.Bootstrap[wire.Echo](ctx, v, from.ID(), from.Addrs()...)
				return echo, echo.Resolve(ctx)
			})
		}
		if err != nil {
			return err
		}
		if at := vat.HostOf(from, echo); string(at) != id {
			return fmt.Errorf("calls on the %s reference go to %s, and not to the host", kind, at)
		}
		s.addCallers(subject{
			row:   Row{System: system, Transport: string(systems.TCP), Processes: 2},
			usage: usageOf(host),
			op: func(ctx context.Context) error {
				_, err := echo.Echo(ctx, small)
				return err
			},
		}, 1, 64)
	}
	return nil
}

// startVat starts a vat in this process, which ends with the run.
func (s *benchRun) startVat(name string, offer func(*vat.Vat) (ref.Object, error)) (*vat.Vat, error) {
	log := slog.New(slog.DiscardHandler)
	network, err := transport.ListenPlain("127.0.0.1:0", name, transport.Config{Logger: log})
	if err != nil {
		return nil, err
	}
	v, err := vat.New(vat.Config{Network: network, OfferBy: offer, Logger: log})
	if err != nil {
		return nil, errors.Join(err, network.Close())
	}
	s.atEnd(v.Close)
	return v, nil
}
