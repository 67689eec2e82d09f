package main

import (
	"context"
	"testing"

	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/vat"
)

func Example_followPrices() {
	followPrices(context.Background())
	// Output:
	// Alice gets 100
	// Bob gets 100
	// Alice gets 101
	// Alice gets 102
	// Alice gets 103
	// Bob gets 103
}

// TestSlowSubscriber checks that a subscriber that never returns costs the server only one open
// call, no matter how many prices there are.
func TestSlowSubscriber(t *testing.T) {
	x := &exchange{subscribers: map[chan uint32]bool{}}
	server := start("server", vat.Config{Offer: ticker.NewTicker(x)})
	defer server.Close()
	quick, end := subscribe(t.Context(), server, "alice")
	defer end()
	slow, end := subscribe(t.Context(), server, "bob")
	defer end()
	quick()
	slow()

	const last = 100_000
	for price := range uint32(last + 1) {
		x.publish(price)
	}
	for quick() != last {
	}
	if got := server.Tables().Questions; got > 2 {
		t.Errorf("after %d prices Tables().Questions = %d, want at most one for each subscriber", last, got)
	}
	if err := server.Shutdown(t.Context()); err != nil {
		t.Error(err)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.subscribers) != 0 {
		t.Errorf("%d subscribers after Shutdown, want 0", len(x.subscribers))
	}
}
