package sim

import (
	"net/netip"

	"github.com/vatwork/vatwork/internal/sim/simnet"
	"github.com/vatwork/vatwork/transport"
)

const plainPort = 7000

// ListenPlain starts a process on the named host, and returns the network for its vat "plain:<host>". It is for tests
// of bare vats, without gossip and TLS.
func (w *World) ListenPlain(host string) (transport.Network, *simnet.Process, error) {
	p, _, log := w.Boot(host)
	at := netip.AddrPortFrom(p.IP(), plainPort).String()
	network, err := transport.ListenPlain(at, host, transport.Config{Name: host, Logger: log})
	if err == nil {
		w.addresses.Store(network.LocalID(), network.Addrs())
	}
	return network, p, err
}

// Addresses implements vat.Directory for the vats of ListenPlain.
func (w *World) Addresses(id transport.VatID) []string {
	all, _ := w.addresses.Load(id)
	addresses, _ := all.([]string)
	return addresses
}
