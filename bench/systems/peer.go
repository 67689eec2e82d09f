package systems

import (
	"context"
	"errors"
	"fmt"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/bench/wire"
	"github.com/vatwork/vatwork/vat"
)

// echo implements wire.EchoServer.
type echo struct{}

func (echo) Echo(_ context.Context, data []byte) ([]byte, error) { return data, nil }

func (echo) Push(context.Context, []byte) error { return nil }

func (echo) Compute(_ context.Context, microseconds uint32) error {
	compute(microseconds)
	return nil
}

// compute keeps a processor busy.
func compute(microseconds uint32) {
	for end := time.Now().Add(time.Duration(microseconds) * time.Microsecond); time.Now().Before(end); {
	}
}

func newEcho() (wire.Echo, error) { return wire.NewEcho(echo{}), nil }

// spawnEcho makes an Echo that is an actor of v.
func spawnEcho(v *vat.Vat) (wire.Echo, error) {
	return vat.Spawn[wire.Echo](v, wire.EchoMethods, func() wire.EchoServer { return echo{} })
}

// peer implements wire.PeerServer. It plays Carol, and also Bob if it has a host. It needs no lock, because an object runs one method at a time.
type peer struct {
	echo
	vat  *vat.Vat
	make func() (wire.Echo, error)
	host wire.Peer
	bla  wire.Bla  // of the host
	link wire.Link // see Foo

	stock    []wire.Echo
	promised map[uint32]capnp.Resolver[wire.Bla]
	news     vat.Topic[[]byte] // has only its first value
}

func newHost() *peer {
	p := &peer{make: newEcho, news: vat.Topic[[]byte]{Keep: 1}}
	p.news.Publish(nil)
	return p
}

func bar(_ context.Context, first string) (wire.Bar, error) {
	return wire.BarFunc(func(_ context.Context, text string) (string, error) { return text + " of " + first, nil }), nil
}

// use makes p a broker for a host. It is called before the first call on p.
func (p *peer) use(ctx context.Context, v *vat.Vat, host wire.Peer) error {
	p.vat, p.host, p.bla, p.promised = v, host, host.Bla(ctx, 0), map[uint32]capnp.Resolver[wire.Bla]{}
	return p.bla.Resolve(ctx)
}

func (p *peer) Stock(ctx context.Context, count uint32) error {
	more, err := Repeat(int(count)-len(p.stock), atOnce, func(int) (wire.Echo, error) {
		x, wait := p.host.Get(ctx, wire.SourceNew)
		_, err := wait()
		return x, err
	})
	p.stock = append(p.stock, more...)
	return err
}

func (p *peer) Get(_ context.Context, source wire.Source) (x wire.Echo, left uint32, err error) {
	switch source {
	case wire.SourceNew:
		x, err = p.make()
	case wire.SourceStock:
		x, p.stock, err = take(p.stock)
	case wire.SourceHost:
		x = wire.Echo(p.host)
	default:
		x = wire.NewEcho(desk{host: p.host, tail: source == wire.SourceTails})
	}
	return x, uint32(len(p.stock)), err
}

// take removes the last object of a stock.
func take[T any](stock []T) (x T, left []T, err error) {
	last := len(stock) - 1
	if last < 0 {
		return x, nil, errors.New("the stock is used up")
	}
	return stock[last], stock[:last], nil
}

func (p *peer) Bla(_ context.Context, number uint32) (wire.Bla, error) {
	if number == 0 {
		return wire.BlaFunc(bar), nil
	}
	promise, resolver := vat.NewPromise[wire.Bla](p.vat)
	p.promised[number] = resolver
	return promise, nil
}

func (p *peer) Fulfill(_ context.Context, number uint32) error {
	resolver, ok := p.promised[number]
	delete(p.promised, number)
	if !ok {
		return fmt.Errorf("nothing is promised under %d", number)
	}
	resolver.Fulfill(p.bla)
	return nil
}

func (p *peer) Subscribe(ctx context.Context, to wire.Echo) error {
	return p.news.Subscribe(ctx, to.Push)
}

// desk forwards calls to the host, by tail calls or by calls whose results it copies.
type desk struct {
	echo
	host wire.Peer
	tail bool
}

func (d desk) Echo(ctx context.Context, data []byte) ([]byte, error) {
	if d.tail {
		return d.host.Echo(vat.Tail(ctx), data)
	}
	vat.Go(ctx)
	return d.host.Echo(ctx, data)
}
