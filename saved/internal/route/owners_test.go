package route

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/internal/api/storeapi"
)

// TestLookupDeadline makes a Lookup with a short deadline while another one waits for the list of owners. The other one has begun before, or begins
// while this one waits for the owner.
func TestLookupDeadline(t *testing.T) {
	for _, isOwnerKnown := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			silent := func(ctx context.Context, _ string) (storeapi.Host, error) {
				<-ctx.Done()
				return storeapi.Host{}, ctx.Err()
			}
			k := (&Router{find: silent, kinds: map[string]*Kind{}}).To("room")
			slot := storeapi.SlotOf(storeapi.KeyID("room", "short"))
			if isOwnerKnown {
				k.owners.known.slots = make([]string, storeapi.Slots)
				k.owners.known.slots[slot] = "node"
			}
			patient, giveUp := context.WithCancel(t.Context())
			defer giveUp()
			other := func() {
				k.owners.doubt(slot, "node")
				_, _ = k.Lookup(patient, "patient")
			}
			if isOwnerKnown {
				time.AfterFunc(time.Millisecond, other)
			} else {
				go other()
				synctest.Wait()
			}
			short, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			begin := time.Now()
			if _, err := k.Lookup(short, "short"); !errors.Is(err, context.DeadlineExceeded) || time.Since(begin) != time.Second {
				t.Errorf("owner known: %v: Lookup() = %v after %v of fake time, want its deadline of 1s", isOwnerKnown, err, time.Since(begin))
			}
		})
	}
}
