package dashboard

import (
	"testing"
	"time"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

// TestRates counts the calls in a session. A session that was
// replaced has no rates.
func TestRates(t *testing.T) {
	start := time.Now()
	former := &sample{at: start, sessions: []vat.Session{{Peer: "plain:bob", Sent: 10, Received: 10}, {Peer: "plain:carol", Sent: 10}}}
	now := &sample{
		at: start.Add(2 * time.Second), rates: map[transport.VatID]rates{},
		sessions: []vat.Session{{Peer: "plain:bob", Sent: 30, Received: 20}, {Peer: "plain:carol", Sent: 1}},
	}
	now.addRates(former)
	if len(now.rates) != 1 || now.rates["plain:bob"] != (rates{10, 5}) {
		t.Errorf("the rates are %v, want 10 and 5 for bob alone", now.rates)
	}
}
