package kernel

import (
	"net"

	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/gocapnp"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/ref"
)

// ServeTwoParty is like vat.Vat.ServeTwoParty, but offers x, which must be a result of Keep and not null. The object stays alive
// until l and all its connections have closed. The caller still owns x.
func ServeTwoParty(v Public, l net.Listener, x ref.Ref) error {
	gocapnp.InspectServers()
	k := Of(v)
	var object graph.Destination
	k.Local.Loop.Run(func() { object = engine.RefIn(x).DestinationFor(k.Local.Engine) })
	defer k.Local.Loop.Run(object.Release)
	return k.Peers.ServeObject(l, object)
}
