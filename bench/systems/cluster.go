package systems

import (
	"context"
	"errors"
	"strings"

	nodes "github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/bench/wire"
)

// serveMember publishes a Peer on a node with metrics. Its address is "<name>|<gossip address>". A broker joins its host.
func serveMember(t Transport, host string) (*Server, error) {
	if t != TLS {
		return nil, errOnlyTLS
	}
	ctx, cancel := startTime()
	defer cancel()
	hostName, gossip, isBroker := strings.Cut(host, "|")
	node, err := StartNode(ctx, true, strings.Fields(gossip)...)
	if err != nil {
		return nil, err
	}
	p, name := newHost(), "host"
	p.vat = node.Vat()
	if isBroker {
		name, err = "broker", p.use(ctx, node.Vat(), nodes.Find[wire.Peer](node.Node, hostName))
	}
	if err == nil {
		err = nodes.Publish(ctx, node.Node, name, wire.NewPeer(p))
	}
	if err != nil {
		return nil, errors.Join(err, node.Close())
	}
	return &Server{name + "|" + node.Member().GossipAddr(), node.Close}, nil
}

// dialMember starts another such node, which calls the Peer by its name.
func dialMember(ctx context.Context, _ Transport, addr string) (Caller, error) {
	name, gossip, _ := strings.Cut(addr, "|")
	node, err := StartNode(ctx, true, gossip)
	if err != nil {
		return nil, err
	}
	return greet(ctx, object{nodes.Find[wire.Peer](node.Node, name), node.Close})
}
