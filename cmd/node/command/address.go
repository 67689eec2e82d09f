package command

import (
	"io/fs"
	"net"
	"net/url"
	"os"
	"strconv"
	"strings"
)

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
