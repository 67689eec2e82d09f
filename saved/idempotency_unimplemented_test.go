package saved_test

import (
	"context"
	"fmt"
	"testing"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/examples/saved/chat"
	"github.com/vatwork/vatwork/internal/testutil/walletapi"
	. "github.com/vatwork/vatwork/saved"
)

// TestKeyAfterUnimplemented retries a keyed call whose method has called a method that doesn't exist yet.
func TestKeyAfterUnimplemented(t *testing.T) {
	atVenue(t, ServeOptions{}, func(v *venue) {
		isUpgraded := false
		v.say = func(ctx context.Context, b *booth, text string) (uint32, error) {
			if text == "write" || text == "decide" {
				if err := b.count(ctx); err != nil {
					return 0, err
				}
			}
			switch {
			case isUpgraded:
				return 1, nil
			case text == "ask":
				_, err := boothAt(Node(ctx), "carrier").Say(ctx, "refuse")
				return 0, err
			case text == "decide", text == "refuse":
				return 0, capnp.Unimplemented("booths don't do that")
			}
			err := At[walletapi.Wallet](Node(ctx), "booth", "other").Refund(ctx, 1)
			if text == "record" {
				if err := b.count(ctx); err != nil {
					return 0, err
				}
			}
			return 0, fmt.Errorf("refund: %w", err)
		}
		for _, tt := range []struct {
			key, text string
			caller    chat.Room
			isFinal   bool
		}{
			{"a", "call", boothAt(v.door, "a"), false},
			{"b", "decide", boothAt(v.door, "b"), true},
			{"c", "call", v.guest("c"), false},
			{"d", "write", v.guest("d"), true},
			{"e", "record", boothAt(v.door, "e"), true},
			{"f", "ask", boothAt(v.door, "f"), true},
			{"g", "ask", v.guest("g"), true},
		} {
			isUpgraded = false
			if _, err := tt.caller.Say(v.keyed("key"), tt.text); !exc.IsType(err, exc.Unimplemented) {
				v.Errorf("%s: Say() = %v, want unimplemented", tt.key, err)
			}
			isUpgraded = true
			_, err := tt.caller.Say(v.keyed("key"), tt.text)
			if tt.isFinal && (!exc.IsType(err, exc.Unimplemented) || v.ran(tt.key) != 1 || tt.text != "ask" && v.stored(tt.key) != "1") || !tt.isFinal && err != nil {
				v.Errorf("%s: the retry = %v after %d runs, and the count is %s", tt.key, err, v.ran(tt.key), v.stored(tt.key))
			}
		}
	})
}
