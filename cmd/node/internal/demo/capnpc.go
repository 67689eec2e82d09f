package demo

import (
	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/examples/threeparty"
)

// bootstrap creates the player's object, which examples/threeparty implements with capnpc-go's code. Alice has none.
func (p *player) bootstrap() capnp.Client {
	switch p.Name {
	case bobName:
		bob, api := threeparty.NewBob(p.called)
		p.bob = bob
		return capnp.Client(api)
	case carolName:
		return capnp.Client(threeparty.NewCarol(p.called))
	}
	return capnp.Client{}
}
