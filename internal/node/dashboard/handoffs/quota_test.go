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
)

func TestQuotasEvictLikeLimit(t *testing.T) {
	for _, peers := range []int{1, 5, 3 * MaxOwn} {
		x, now, random := newTestLog("plain:alice"), time.Now(), rand.New(rand.NewPCG(1, 2))
		var want []*chain
		owners := map[*chain]string{}
		for i := range 10 * MaxOwn {
			e := vat.HandoffEvent{Introducer: transport.VatID(fmt.Sprint(random.IntN(peers))), Nonce: [16]byte{byte(i), byte(i >> 8)}, Began: now, At: now}
			if random.IntN(4) == 0 {
				e.Err = errors.New("no way")
			}
			x.End(e)
			want = append(want, x.byLink[linkOf(fmt.Sprintf("%x", e.Nonce))])
			owners[want[len(want)-1]] = string(e.Introducer) + " new" // It is counted before its outcome is known.
			want = limit(want, MaxOwn, func(c *chain) string { return owners[c] })
			owners[want[len(want)-1]] = fmt.Sprint(e.Introducer, " ", e.Err)
			if !slices.Equal(x.chains, want) || len(x.byLink) != len(want) || len(x.quotas) > len(want) {
				t.Fatalf("with %d peers, handoff %d leaves other chains, %d links and %d quotas", peers, i, len(x.byLink), len(x.quotas))
			}
		}
	}
}
