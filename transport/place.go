package transport

import (
	"fmt"
	"log/slog"
	"net"
	"strings"

	"github.com/vatwork/vatwork/internal/base/osutil"
	"github.com/vatwork/vatwork/internal/base/osutil/machine"
)

const (
	tcpNetwork  = "tcp"
	unixNetwork = "unix"

	tcpScheme = tcpNetwork + "!"

	// listenUnix begins the address of a Unix socket to listen on.
	listenUnix = unixNetwork + ":"
)

// maxAddrs is the most addresses that a vat advertises if it listens on all interfaces.
const maxAddrs = 4

// A place is a parsed address: host:port of TCP, or the path of a Unix socket.
type place struct{ network, address string }

// parsePlace reads an address as it is advertised, such as "tcp!127.0.0.1:4711" or "unix!/run/vat.sock".
func parsePlace(addr string) (place, error) {
	network, rest, ok := strings.Cut(addr, "!")
	if !ok || rest == "" || network != tcpNetwork && network != unixNetwork {
		return place{}, fmt.Errorf("an address of another network: want %shost:port, or %s!path", tcpScheme, unixNetwork)
	}
	return place{network, rest}, nil
}

// listenPlace reads an address to listen on: host:port, or unix:path.
func listenPlace(addr string) place {
	if path, ok := strings.CutPrefix(addr, listenUnix); ok {
		return place{unixNetwork, osutil.SocketPath(path)}
	}
	return place{tcpNetwork, addr}
}

func (p place) listen(log *slog.Logger) (net.Listener, error) {
	if simulated := machine.SocketsOf(log); simulated != nil {
		return simulated.Listen(p.network, p.address)
	}
	return osutil.ListenStream(p.network, p.address)
}

// of returns the address of the peer of a connection that was accepted at p. Clients of a Unix
// socket have no address, so it returns the address of the listener.
func (p place) of(remote net.Addr) string {
	if p.network == unixNetwork {
		return unixNetwork + "!" + p.address
	}
	return tcpScheme + remote.String()
}

// advertised returns the addresses where others can reach a listener that has bound an address. If it listens on all interfaces, these are
// the addresses of this machine, and loopback only if there is no other.
func (p place) advertised(bound net.Addr) (addrs []string) {
	tcp, ok := bound.(*net.TCPAddr)
	if !ok || !tcp.IP.IsUnspecified() {
		return []string{p.of(bound)}
	}
	add := func(ip net.IP) { addrs = append(addrs, p.of(&net.TCPAddr{IP: ip, Port: tcp.Port})) }
	all, _ := net.InterfaceAddrs() // none after an error
	for _, a := range all {
		if ipnet, ok := a.(*net.IPNet); ok && ipnet.IP.IsGlobalUnicast() && len(addrs) < maxAddrs {
			add(ipnet.IP)
		}
	}
	if len(addrs) == 0 {
		add(net.IPv4(127, 0, 0, 1))
	}
	return addrs
}
