package command

import (
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"strconv"
	"strings"
)

// isAddress reports whether an argument is the address of a server, and not a name.
func isAddress(text string) bool {
	return strings.HasPrefix(text, "tcp:") || strings.HasPrefix(text, "unix:")
}

// parseAddress reads tcp:HOST:PORT or unix:PATH, which may be written as URLs.
func parseAddress(text string) (network, address string, err error) {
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

// addressIn returns the address of a server that name probably stands for, such as tcp:HOST:PORT for HOST:PORT, or "".
func addressIn(name string) string {
	at := strings.TrimPrefix(name, "tcp!") // as nodes log their addresses
	if u, err := url.Parse(name); err == nil && u.Host != "" {
		at = u.Host
	} else if network, rest, _ := strings.Cut(name, ":"); strings.EqualFold(network, "tcp") {
		at = rest
	}
	if _, port, err := net.SplitHostPort(at); err == nil {
		if _, err := strconv.ParseUint(port, 10, 16); err == nil {
			return "tcp:" + at
		}
	}
	if file, err := os.Stat(name); err == nil && file.Mode().Type() == fs.ModeSocket {
		return "unix:" + name
	}
	return ""
}
