package saved_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/saved/chat"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	. "github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

const cardDeclined vat.ErrorCode = "declined"

// forwardWith makes each booth pass its call on to the first word of the text, with the context that pass returns. The last one counts it.
func (v *venue) forwardWith(pass func(context.Context) context.Context) {
	v.say = func(ctx context.Context, b *booth, route string) (uint32, error) {
		if next, rest, _ := strings.Cut(route, " "); next != "" {
			if _, isShown := vat.Metadata(ctx)["vatwork-forwarders"]; isShown {
				v.Error("the method sees the forwarders in its metadata")
			}
			return boothAt(Node(ctx), next).Say(pass(ctx), rest)
		}
		if Key(ctx) == "bank" {
			return 0, cardDeclined
		}
		err := b.count(ctx)
		return b.Said, err
	}
}

// errReusedInside stands for vat.KeyReused of a call that a method has made. The method's caller gets the text without the code.
var errReusedInside = errors.New("a nested call has reused its key")

// wantVia makes a call with a key along a route of booths.
func (v *venue) wantVia(key, route string, want uint32, code error) {
	v.Helper()
	first, rest, _ := strings.Cut(route, " ")
	got, err := boothAt(v.door, first).Say(v.keyed(key), rest)
	isRight := errors.Is(err, code)
	if code == vat.KeyReused || code == errReusedInside {
		isRight = err != nil && strings.Contains(err.Error(), "its own key") && errors.Is(err, vat.KeyReused) == (code == vat.KeyReused)
	}
	if got != want || !isRight {
		v.Errorf("%s via %s: got %d, %v, want %d, %v", key, route, got, err, want, code)
	}
}

// TestKeyFromAnotherObject bills customers with one key, which they pass on to one ledger. Only the first gets the outcome.
func TestKeyFromAnotherObject(t *testing.T) {
	longtests.Extra(t)
	run := func(pass func(context.Context) context.Context, reused error) func(*venue) {
		return func(v *venue) {
			v.forwardWith(pass)
			for _, other := range []string{"bob", "carol"} {
				v.wantVia("January", "ann ledger", 1, nil)
				v.wantVia("January", other+" ledger", 0, reused)
				v.wantVia("January", "ledger", 1, nil)
				v.wantVia("February", "ann bank", 0, cardDeclined)
				v.wantVia("February", other+" bank", 0, reused)
				v.wantVia("March", "ledger", 2, nil) // like a record of an earlier release
				v.wantVia("March", other+" ledger", 2, nil)
				v.sim.Restart("host")
				time.Sleep(3 * time.Second)
			}
		}
	}
	t.Run("tail call", func(t *testing.T) { atVenue(t, ServeOptions{}, run(vat.Tail, vat.KeyReused)) })
	t.Run("intercepted", func(t *testing.T) { atVenue(t, ServeOptions{}, run(vat.Tail, vat.KeyReused), intercept) })
	t.Run("copied metadata", func(t *testing.T) {
		atVenue(t, ServeOptions{}, run(func(ctx context.Context) context.Context {
			for key, value := range vat.Metadata(ctx) {
				ctx = vat.WithMetadata(ctx, key, value)
			}
			return ctx
		}, errReusedInside))
	})
}

// TestKeyThroughSeveralObjects tells customers apart wherever they are in a chain of tail calls.
func TestKeyThroughSeveralObjects(t *testing.T) {
	longtests.Extra(t)
	atVenue(t, ServeOptions{}, func(v *venue) {
		v.forwardWith(vat.Tail)
		long := strings.Repeat("ping pong ", 300)
		for i, route := range []string{"%s region ledger", "router %s ledger", "%s " + long + "ledger", long + "%s region ledger"} {
			for range 2 {
				v.wantVia(fmt.Sprint(i), fmt.Sprintf(route, "ann"), uint32(i+1), nil)
			}
			v.wantVia(fmt.Sprint(i), fmt.Sprintf(route, "bob"), 0, vat.KeyReused)
		}
		v.wantVia("0", "region ledger", 1, nil)
		v.wantVia("0", "router ann region ledger", 1, nil)

		guest := v.guest("router")
		_, first := guest.Say(v.keyed("guest"), "ann ledger")
		_, retry := guest.Say(v.keyed("guest"), "ann ledger")
		if _, err := guest.Say(v.keyed("guest"), "bob ledger"); first != nil || retry != nil || !errors.Is(err, vat.KeyReused) {
			v.Errorf("a guest gets %v, then %v, and through another object %v", first, retry, err)
		}
	})
}

// TestForwarderChoosesKey lets objects set the key of their tail calls, to share an outcome on purpose.
func TestForwarderChoosesKey(t *testing.T) {
	atVenue(t, ServeOptions{}, func(v *venue) {
		v.forwardWith(func(ctx context.Context) context.Context {
			if strings.HasPrefix(Key(ctx), "till") {
				ctx = vat.WithIdempotencyKey(ctx, "order")
			}
			return vat.Tail(ctx)
		})
		for _, key := range []string{"order", "another"} {
			for _, route := range []string{"ann till1 ledger", "bob till1 ledger", "till2 ledger"} {
				v.wantVia(key, route, 1, nil)
			}
		}
	})
}

// A keyGateway is an actor that passes calls on.
type keyGateway struct {
	chat.RoomServer
	next chat.Room
}

func (g keyGateway) Say(ctx context.Context, text string) (uint32, error) {
	return g.next.Say(vat.Tail(ctx), text)
}

// TestKeyThroughActors shows that actors at another node neither count as forwarders nor hide them.
func TestKeyThroughActors(t *testing.T) {
	atVenue(t, ServeOptions{}, func(v *venue) {
		for _, name := range []string{"east", "west"} {
			produce := func() chat.RoomServer { return keyGateway{next: boothAt(v.door, "ledger")} }
			gateway, err := vat.Spawn[chat.Room](v.door.Vat(), chat.RoomMethods, produce, vat.Admitting(actors.Admission{IdempotencyKeys: true}))
			if err == nil {
				err = vatwork.Publish(v.Context(), v.door, name, gateway)
			}
			if err != nil {
				v.Fatal(err)
			}
		}
		v.say = func(ctx context.Context, b *booth, gateway string) (uint32, error) {
			if gateway != "" {
				return vatwork.Find[chat.Room](Node(ctx), gateway).Say(vat.Tail(ctx), "")
			}
			err := b.count(ctx)
			return b.Said, err
		}
		v.wantVia("January", "ann east", 1, nil)
		v.wantVia("January", "ann west", 1, nil)
		v.wantVia("January", "bob east", 0, vat.KeyReused)
		if n, err := vatwork.Find[chat.Room](v.door, "west").Say(v.keyed("January"), ""); n != 1 || err != nil {
			v.Errorf("a retry at a gateway returns %d, %v", n, err)
		}
	})
}
