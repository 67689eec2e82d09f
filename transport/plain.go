package transport

import (
	"errors"
	"fmt"
	"net"

	"github.com/vatwork/vatwork/internal/base/vatid"
)

// ListenPlain creates the network for the vat "plain:<name>". It doesn't use TLS, so peers can claim any name. It
// therefore only listens on and dials loopback addresses and Unix sockets. addr is as for ListenTLS. Use it for tests,
// and to inspect the traffic between vats.
func ListenPlain(addr string, name string, cfg Config) (Network, error) {
	id, err := ParseVatID(vatid.PlainPrefix + name)
	if err != nil {
		return nil, err
	}
	return startSockets(addr, id, nil, cfg)
}

var errNotLoopback = errors.New("plain mode is for loopback addresses only: use TLS")

// checkLocal returns an error unless the text of an address names this machine. checkLocalAddr checks
// the address once it is resolved.
func checkLocal(p place) error {
	if p.network == unixNetwork {
		return nil
	}
	host, _, err := net.SplitHostPort(p.address)
	if err != nil {
		return err
	}
	if ip := net.ParseIP(host); host != "localhost" && !ip.IsLoopback() {
		return fmt.Errorf("%s: %w", p.address, errNotLoopback)
	}
	return nil
}

func checkLocalAddr(addr net.Addr) error {
	if tcp, ok := addr.(*net.TCPAddr); ok && !tcp.IP.IsLoopback() {
		return fmt.Errorf("%s: %w", addr, errNotLoopback)
	}
	return nil
}
