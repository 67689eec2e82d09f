package dashboard

import (
	"testing"
	"time"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

// TestRates counts the calls in a session, except those of the page itself. A session that was
// replaced has no rates.
func TestRates(t *testing.T) {
	start := time.Now()
	own := func(n uint64) map[transport.VatID]uint64 { return map[transport.VatID]uint64{"plain:bob": n} }
	former := &sample{at: start, own: own(1), sessions: []vat.Session{{Peer: "plain:bob", Sent: 10, Received: 10}, {Peer: "plain:carol", Sent: 10}}}
	now := &sample{
		at: start.Add(2 * time.Second), own: own(3), rates: map[transport.VatID]rates{},
		sessions: []vat.Session{{Peer: "plain:bob", Sent: 32, Received: 20}, {Peer: "plain:carol", Sent: 1}},
	}
	now.addRates(former)
	if len(now.rates) != 1 || now.rates["plain:bob"] != (rates{10, 5}) {
		t.Errorf("the rates are %v, want 10 and 5 for bob alone", now.rates)
	}
}
