package setting

import (
	"net"
	"net/netip"
	"regexp"
	"strconv"
)

// hostName matches names that fit into the 128 bytes that gossip allows for an address.
var hostName = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.-]{0,117}$`)

// CheckAdvertised checks the address that a field advertises for the one in boundField. It returns the IP address, or
// nil for a host name.
func CheckAdvertised(field, address, boundField, bound string) (net.IP, error) {
	host, port, _ := net.SplitHostPort(address)
	number, err := strconv.ParseUint(port, 10, 16)
	ip, notIP := netip.ParseAddr(host)
	if err != nil || number == 0 || notIP != nil && !hostName.MatchString(host) || ip.Unmap().IsUnspecified() || ip.IsMulticast() || ip.Zone() != "" {
		return nil, Errorf(field+" %s: want the host and port at which other nodes reach this one, such as 192.0.2.1:4711", address)
	}
	if _, port, err := net.SplitHostPort(bound); err == nil && (port == "0" || port == "") {
		return nil, Errorf(field+" %s leads to a fixed port, but "+boundField+" %s picks a free one: give it the port that is forwarded", address, bound)
	}
	return ip.AsSlice(), nil
}
