package transport

import (
	"slices"
	"testing"
)

// The advertised address replaces the listener's, also in the Hello, from which introducers take it.
func TestAdvertise(t *testing.T) {
	n := must(ListenTLS("127.0.0.1:0", must(NewIdentity()), Config{Advertise: "shop.example:4711"}))
	defer n.Close()
	want := []string{"tcp!shop.example:4711"}
	if hello := n.(*socketNetwork).local; !slices.Equal(n.Addrs(), want) || !slices.Equal(hello.Addrs(), want) {
		t.Errorf("the network has the addresses %q, and its Hello %q, want %q", n.Addrs(), hello.Addrs(), want)
	}
	if _, err := ListenTLS("127.0.0.1:0", must(NewIdentity()), Config{Advertise: "shop.example"}); err == nil {
		t.Error("an address without a port is accepted")
	}
}
