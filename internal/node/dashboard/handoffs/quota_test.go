package handoffs

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/trace"
)

func TestQuotasEvictLikeLimit(t *testing.T) {
	for _, peers := range []int{1, 5, 3 * MaxOwn} {
		x, now, random := newTestLog("plain:alice"), time.Now(), rand.New(rand.NewPCG(1, 2))
		var want []*ownRecord
		for i := range 10 * MaxOwn {
			e := vat.HandoffEvent{Introducer: transport.VatID(fmt.Sprint(random.IntN(peers))), Nonce: [16]byte{byte(i), byte(i >> 8)}, Began: now, At: now}
			if random.IntN(4) == 0 {
				e.Err = errors.New("no way")
			}
			x.End(e)
			want = limit(append(want, &ownRecord{peer: string(e.Introducer)}), MaxOwn, func(r *ownRecord) string { return r.peer + r.Err })
			want[len(want)-1] = x.byNonce[fmt.Sprintf("%x", e.Nonce)]
			if !slices.Equal(x.records, want) || len(x.byNonce) != len(want) || len(x.quotas) > len(want) {
				t.Fatalf("with %d peers, handoff %d leaves other records, %d nonces and %d quotas", peers, i, len(x.byNonce), len(x.quotas))
			}
		}
	}
}

// A new record reuses the memory of an evicted one. Neither it nor an earlier copy may show the other's messages.
func TestEvictionKeepsEventsApart(t *testing.T) {
	x := newTestLog("plain:alice")
	var copies []*record
	for i := range uint32(3 * MaxOwn) {
		x.Add(trace.Event{Line: trace.Line{Msg: "accept", From: "plain:bob", To: "plain:alice", ID: &i, Nonce: fmt.Sprint(i)}})
		if i%MaxOwn == MaxOwn-1 {
			all, _ := x.changed(0, MaxOwn)
			copies = append(copies, all...)
		}
	}
	for i := range uint32(3 * MaxOwn) {
		if events := copies[i].Events; len(events) != 1 || !events[0].Line.HasID(i) {
			t.Fatalf("handoff %d has the events %v, want only its Accept", i, events)
		}
	}
}
