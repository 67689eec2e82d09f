package systems

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/bench/wire"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

// vatwork is a variant of Vatwork. The address of a server is "<vat id>|<address>".
type vatwork struct{ isProxied, hasActors, isCapnpGo, isInPlace bool }

func (s vatwork) system(name string) System { return System{name, s.serve, s.dial} }

var sent, received atomic.Uint64

// Traffic returns the bytes that the bare vats of this process have sent and received, as a node's metrics count them.
func Traffic() uint64 { return sent.Load() + received.Load() }

func countTraffic(c transport.Conn) transport.Conn {
	c.(interface {
		CountBytes(sent, received *atomic.Uint64)
	}).CountBytes(&sent, &received)
	return c
}

// network creates the network of a vat: with a new key for TLS, and otherwise in plain mode.
func (s vatwork) network(t Transport) (transport.Network, error) {
	cfg := transport.Config{Logger: slog.New(slog.DiscardHandler), Wrap: countTraffic}
	if s.isProxied {
		cfg.Features = transport.AllFeatures &^ transport.FeatureHandoff
	}
	switch name := newName(); t {
	case TLS:
		key, err := transport.NewIdentity()
		if err != nil {
			return nil, err
		}
		return transport.ListenTLS("127.0.0.1:0", key, cfg)
	case Unix:
		return transport.ListenPlain("unix:"+socketPath(name), name, cfg)
	default:
		return transport.ListenPlain("127.0.0.1:0", name, cfg)
	}
}

// start starts a vat. The caller must close it.
func (s vatwork) start(t Transport, cfg vat.Config) (v *vat.Vat, addr string, err error) {
	if cfg.Network, err = s.network(t); err != nil {
		return nil, "", err
	}
	cfg.EarlyReturn = []vat.EarlyReturn{{Interface: wire.BlaMethods(nil, nil)[0].InterfaceID, Caps: [][]uint16{{0}}}}
	if v, err = vat.New(cfg); err != nil {
		return nil, "", errors.Join(err, cfg.Network.Close())
	}
	return v, string(v.ID()) + "|" + v.Addrs()[0], nil
}

func (s vatwork) serve(t Transport, host string) (*Server, error) {
	ctx, cancel := startTime()
	defer cancel()
	cfg := vat.Config{OfferBy: func(v *vat.Vat) (ref.Object, error) {
		p := newHost()
		if host != "" {
			return wire.NewPeer(p), p.use(ctx, v, bootstrap[wire.Peer](ctx, v, host))
		}
		p.vat = v
		if !s.hasActors {
			return wire.NewPeer(p), nil
		}
		p.make = func() (wire.Echo, error) { return spawnEcho(v) }
		return vat.Spawn[wire.Peer](v, wire.PeerMethods, func() wire.PeerServer { return p })
	}}
	if s.isCapnpGo {
		cfg = vat.Config{Serve: func(v *vat.Vat) (capnp.Client, error) {
			carol := client{end: none}
			if host != "" {
				carol.Client = bootstrap[capnp.Client](ctx, v, host)
			}
			return newPeerServer(carol), carol.Resolve(ctx)
		}}
	}
	v, addr, err := s.start(t, cfg)
	if err != nil {
		return nil, err
	}
	return &Server{addr, kernel.Of(v).Abort}, nil
}

func (s vatwork) dial(ctx context.Context, t Transport, addr string) (Caller, error) {
	v, _, err := s.start(t, vat.Config{})
	if err != nil {
		return nil, err
	}
	if s.isCapnpGo {
		return greet(ctx, client{bootstrap[capnp.Client](ctx, v, addr), kernel.Of(v).Abort})
	}
	o := object{bootstrap[wire.Peer](ctx, v, addr), kernel.Of(v).Abort}
	if s.isInPlace {
		return greet(ctx, inPlace{o})
	}
	return greet(ctx, o)
}

// bootstrap returns the bootstrap capability of the vat at addr to v.
func bootstrap[C ref.Kind](ctx context.Context, v *vat.Vat, addr string) C {
	id, at, _ := strings.Cut(addr, "|")
	return vat.Bootstrap[C](ctx, v, transport.VatID(id), at)
}
