package osutil

import (
	"fmt"
	"net"
	"strings"
)

// IsStreamAddress reports whether text is the address of a server, and not a name.
func IsStreamAddress(text string) bool {
	return strings.HasPrefix(text, "tcp:") || strings.HasPrefix(text, "unix:")
}

// ParseStreamAddress reads tcp:HOST:PORT or unix:PATH, which may be written as URLs.
func ParseStreamAddress(text string) (network, address string, err error) {
	network, address, _ = strings.Cut(text, ":")
	address = strings.TrimPrefix(address, "//")
	if network == "unix" {
		if address == "" {
			return "", "", fmt.Errorf("%s: want the path of a socket, as in unix:/run/shop.sock", text)
		}
		return network, address, nil
	}
	address = strings.TrimSuffix(address, "/")
	host, port, err := net.SplitHostPort(address)
	if err != nil || port == "" || strings.ContainsAny(host, "/@ ") || strings.Contains(port, "/") {
		return "", "", fmt.Errorf("%s: want only a host and a port, as in tcp:127.0.0.1:4711 or tcp:[::1]:4711", text)
	}
	if _, err := net.LookupPort("tcp", port); err != nil {
		return "", "", fmt.Errorf("%s: the port %q is no number up to 65535", text, port)
	}
	return network, address, nil
}
