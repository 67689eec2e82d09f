package session

import (
	"cmp"

	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// A Pass lets calls go through an object within their turn, instead of being listed for its Host to forward.
type Pass struct {
	To    graph.Destination             // held by the Host
	Takes func(interfaceID uint64) bool // The Host gets the calls of other interfaces.
}

// Delivered is called for each call of Work.Calls, when the Host of its object gets it.
func (o *Object) Delivered() { o.listed-- }

// passes reports whether calls of m can use o.Pass now. They must not overtake a listed call.
func (o *Object) passes(m rpc.Method) bool {
	return o.listed == 0 && o.Pass.Takes(m.Interface) && !IsLost(o.Pass.To)
}

// mayPass reports whether call can use o.Pass. A peer's call to another peer has to become a tail call, so that its
// results can bypass this vat.
func (o *Object) mayPass(call *Call) bool {
	if call.Relays == MaxRelays || !o.passes(call.Method) {
		return false
	}
	_, staysHere := graph.End(o.Pass.To).(*Object)
	return staysHere || call.From == nil && call.Results.answer == nil && call.Results.crossing() == nil
}

// beyondPasses follows the objects that would pass a call of m on, and returns where the call would arrive, and with which route.
func beyondPasses(dest graph.Destination, m rpc.Method, route uint32) (graph.Destination, uint32) {
	dest = graph.End(dest)
	for range MaxRelays {
		o, isObject := dest.(*Object)
		if !isObject || o.Pass == nil || !o.passes(m) {
			break
		}
		dest, route = graph.End(o.Pass.To), cmp.Or(o.Route, route)
	}
	return dest, route
}

// PassRelays returns the destination beyond the objects with a Pass at dest, and shows c to their StreamHosts. It is for a stream's
// batch, which they would refuse. The caller must know that they would pass its items on.
func (c *Call) PassRelays(dest graph.Destination) graph.Destination {
	for range MaxRelays {
		o, isObject := graph.End(dest).(*Object)
		if !isObject || o.Pass == nil {
			break
		}
		dest = o.passOn(c)
	}
	return dest
}

// HostBeyond is like HostOf, but follows objects with a Pass.
func HostBeyond(dest graph.Destination) (host *Session, isPassed bool) {
	for range MaxRelays {
		o, isObject := graph.End(dest).(*Object)
		if !isObject || o.Pass == nil {
			break
		}
		dest, isPassed = o.Pass.To, true
	}
	return HostOf(dest), isPassed
}
