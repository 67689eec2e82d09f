package saved_test

import (
	"context"
	"fmt"
	"testing"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/examples/saved/chat"
	"github.com/vatwork/vatwork/internal/testutil/walletapi"
	. "github.com/vatwork/vatwork/saved"
)

// TestKeyAfterUnimplemented retries a keyed call whose method has charged a card, and then called a method that doesn't exist yet.
func TestKeyAfterUnimplemented(t *testing.T) {
	atVenue(t, ServeOptions{}, func(v *venue) {
		v.say = func(ctx context.Context, b *booth, text string) (uint32, error) {
			if text == "charge" {
				return 0, nil // The test counts its runs.
			}
			if _, err := boothAt(Node(ctx), "card-"+Key(ctx)).Say(ctx, "charge"); err != nil {
				return 0, err
			}
			return 0, fmt.Errorf("refund: %w", At[walletapi.Wallet](Node(ctx), "booth", "other").Refund(ctx, 1))
		}
		for key, caller := range map[string]chat.Room{"member": boothAt(v.door, "member"), "guest": v.guest("guest")} {
			for range 2 {
				if _, err := caller.Say(v.keyed("key"), "order"); !exc.IsType(err, exc.Unimplemented) {
					v.Errorf("%s: Say() = %v, want unimplemented", key, err)
				}
			}
			if n := v.ran("card-" + key); n != 1 {
				v.Errorf("%s: the card was charged %d times", key, n)
			}
		}
	})
}
