package dashboard

import (
	"fmt"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/transport"
)

// TestPeerNamesAreBounded connects more peers than PeerNames keeps, each of them twice.
func TestPeerNamesAreBounded(t *testing.T) {
	var n PeerNames
	for i := range 2 * (maxPeerNames + 1) {
		n.Add(idOf(fmt.Sprint(i/2)), fmt.Sprint("name ", i))
	}
	if len(n.names) != maxPeerNames || n.get(idOf("0")) != "" || n.get(idOf("1")) != "name 3" {
		t.Errorf("there are %d names, and the oldest peers have %q and %q", len(n.names), n.get(idOf("0")), n.get(idOf("1")))
	}
}

// onlyBob is a cluster with one other member.
type onlyBob struct{ town }

func (onlyBob) NameOf(id transport.VatID) string {
	return map[transport.VatID]string{idOf("bob"): "bob"}[id]
}

// TestReportedNames gives a page names that no Hello may have. Another member can report any text.
func TestReportedNames(t *testing.T) {
	p := New(Config{Name: "alice", ID: idOf("alice")})
	p.member = onlyBob{}
	client := transport.KeyVatID(make([]byte, 32))
	for _, c := range []struct {
		vat            transport.VatID
		reported, want string
	}{
		{idOf("bob"), "carol", "bob"},
		{client, strings.Repeat("x", transport.MaxNameBytes+1), "00000000"},
		{client, "a\u202eb\n", `00000000 “"a\u202eb\n"”`},
	} {
		names := pageNames{p}
		names.Reported(string(c.vat), c.reported)
		if got := names.Vat(string(c.vat)); got != c.want {
			t.Errorf("after a report of %q, the vat is called %q, want %q", c.reported, got, c.want)
		}
	}
}
