package vat

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/gocapnp"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/ref"
)

// An offer is the bootstrap capability of a vat, whichever field of Config it came from. The zero offer has none.
type offer struct {
	perPeer func(transport.VatID) graph.Destination // nil if all peers get the same object
	shared  graph.Destination                       // that object; held
	kept    *engine.Ref                             // to shared. It may own a client, which objects of capnpc-go's code can use until the vat closes
}

// to returns the bootstrap capability for peer, or nil, in a turn. The caller must release it.
func (o *offer) to(peer transport.VatID) graph.Destination {
	switch {
	case o.perPeer != nil:
		return o.perPeer(peer)
	case o.shared != nil:
		return o.shared.Hold()
	}
	return nil
}

// offerTo returns the bootstrap capability for peer, or nil, in a turn. The caller must release it.
func (v *Vat) offerTo(peer rpc.VatID) graph.Destination {
	if offer := v.k.Peers.OfferOf(peer); offer != nil {
		return offer(transport.VatID(peer))
	}
	return v.offer.to(transport.VatID(peer))
}

// newOffer returns what cfg offers.
func (v *Vat) newOffer(cfg *Config) (offer, error) {
	switch {
	case cfg.OfferBy != nil:
		object, err := cfg.OfferBy(v)
		if err == nil {
			err = gocapnp.CheckPublished(object)
		}
		if err != nil {
			return offer{}, fmt.Errorf("vat: Config.OfferBy: %w", err)
		}
		return v.share(engine.RefIn(object).Keep(v.engine())), nil
	case cfg.OfferFor != nil:
		return offer{perPeer: v.offerFor(cfg.OfferFor)}, nil
	case cfg.Offer != nil:
		return v.share(engine.RefIn(cfg.Offer).Keep(v.engine())), nil
	}
	return v.newClientOffer(cfg)
}

// offerFor adapts a function that chooses each peer's object. The result runs in a turn.
func (v *Vat) offerFor(choose func(transport.VatID) ref.Object) func(transport.VatID) graph.Destination {
	return func(peer transport.VatID) graph.Destination {
		object := choose(peer)
		if err := gocapnp.CheckPublished(object); err != nil {
			return &graph.Broken{Err: fault.ExceptionOf(err)}
		}
		return engine.RefIn(object).Offered(v.engine())
	}
}

// newClientOffer is like newOffer, for the fields that take clients of capnpc-go's code.
func (v *Vat) newClientOffer(cfg *Config) (offer, error) {
	switch {
	case cfg.Serve != nil:
		client, err := cfg.Serve(v)
		if err == nil {
			if err = gocapnp.CheckPublished(client); err != nil {
				client.Release()
			}
		}
		if err != nil {
			return offer{}, fmt.Errorf("vat: Config.Serve: %w", err)
		}
		return v.share(engine.FromClient(v.engine(), client)), nil
	case cfg.BootstrapFor != nil:
		return offer{perPeer: func(peer transport.VatID) graph.Destination { return v.k.Local.Offer(cfg.BootstrapFor, peer) }}, nil
	}
	return v.share(engine.FromClient(v.engine(), cfg.Bootstrap)), nil
}

// share returns an offer of r, which may be null, to all peers. It takes ownership of r.
func (v *Vat) share(r *engine.Ref) (o offer) {
	if r != nil {
		v.k.Local.Loop.Run(func() { o = offer{shared: r.DestinationFor(v.engine()), kept: r} })
	}
	return o
}

// validateOffer returns an error if c offers more than one object.
func (c Config) validateOffer() error {
	var fields []string
	for name, isSet := range map[string]bool{
		"Offer": c.Offer != nil, "OfferBy": c.OfferBy != nil, "OfferFor": c.OfferFor != nil,
		"Bootstrap": c.Bootstrap.IsValid(), "Serve": c.Serve != nil, "BootstrapFor": c.BootstrapFor != nil,
	} {
		if isSet {
			fields = append(fields, name)
		}
	}
	if len(fields) > 1 {
		slices.Sort(fields)
		return fmt.Errorf("vat: Config has both %s: give it one", strings.Join(fields, " and "))
	}
	if err := cmp.Or(gocapnp.CheckPublished(c.Offer), gocapnp.CheckPublished(c.Bootstrap)); err != nil {
		return fmt.Errorf("vat: Config.%s: %w", fields[0], err)
	}
	return nil
}
