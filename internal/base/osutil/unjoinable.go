package osutil

import (
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
)

var (
	// dnsName matches the host names that can resolve.
	dnsName = regexp.MustCompile(`^(\w([\w-]{0,61}\w)?\.)*\w([\w-]{0,61}\w)?\.?$`)

	// endsInNumber matches a mistyped IP address. No top-level domain is a number.
	endsInNumber = regexp.MustCompile(`(^|\.)\d+\.?$`)
)

// CheckJoinable returns an error if no member can ever have a gossip address. It leaves a text that isn't HOST:PORT to the
// validation of the settings. It accepts 0.0.0.0, which leads to this machine.
func CheckJoinable(address string) error {
	host, port, _ := net.SplitHostPort(address)
	number, err := strconv.ParseUint(port, 10, 16)
	ip, notIP := netip.ParseAddr(host)
	var why string
	switch {
	case err != nil || host == "":
		return nil
	case strings.HasPrefix(host, "tcp!"):
		why = "that is an address for calls, as vatnode members lists them"
	case number == 0:
		why = "no node listens on port 0"
	case ip.IsMulticast() || ip.Unmap() == netip.AddrFrom4([4]byte{255, 255, 255, 255}):
		why = "no node has a multicast or broadcast address"
	case notIP != nil && (!dnsName.MatchString(host) || endsInNumber.MatchString(host) || len(strings.TrimSuffix(host, ".")) > 253):
		why = "its host is neither an IP address nor a host name"
	default:
		return nil
	}
	return fmt.Errorf("%q: %s: want a member's gossip address, such as 127.0.0.1:7946, which vatnode id --json prints", address, why)
}
