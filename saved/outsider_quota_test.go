package saved_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/examples/saved/chat"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	. "github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

// These tests pull in opposite directions: outsiders must not fill the store, and their keys must never be ignored.

const declined vat.ErrorCode = "declined"

// TestOutsidersReadsAreBounded lets a guest make calls with keys that write nothing and have large outcomes. Only the
// object's quota of those is stored. A restart gives no more room, but time does.
func TestOutsidersReadsAreBounded(t *testing.T) {
	longtests.Extra(t)
	const age = 30 * time.Second
	atVenue(t, ServeOptions{IdempotencyAge: age, Idle: 10 * time.Second}, func(v *venue) {
		v.say = func(context.Context, *booth, string) (uint32, error) {
			return 0, fmt.Errorf("%w%*s", declined, 600_000, "")
		}
		guest := v.guest("a")
		wantStored := func(round string, want int) {
			stored := 0
			for i := range 4 {
				ctx := v.keyed(fmt.Sprint(round, i))
				if err := vat.Retry(ctx, func() error { _, err := guest.Say(ctx, ""); return err }); !errors.Is(err, declined) {
					v.Errorf("%s: Say() = %v", round, err)
				}
				if _, err := guest.Say(ctx, ""); errors.Is(err, declined) {
					stored++
				}
			}
			if stored != want {
				v.Errorf("%s: %d outcomes were stored, want %d", round, stored, want)
			}
		}
		time.Sleep(time.Until(time.Now().Truncate(age).Add(age)))
		wantStored("first", 3)
		v.sim.Restart("host")
		wantStored("restarted", 0)
		time.Sleep(age)
		wantStored("later", 3)
	})
}

// TestOutsidersKeyIsNeverIgnored lets a reader use up an object's quota. Another guest's payment, which writes nothing
// there, still runs only once. Its retry gets a small outcome, and a final error in place of a large one.
func TestOutsidersKeyIsNeverIgnored(t *testing.T) {
	atVenue(t, ServeOptions{}, func(v *venue) {
		v.say = func(_ context.Context, _ *booth, text string) (uint32, error) {
			if text == "" {
				return 7, nil
			}
			return 0, fmt.Errorf("%w%s", declined, text)
		}
		reader, customer := v.guest("shop"), v.guest("shop")
		for i := range 4 * 21 { // Ever smaller outcomes take the last bytes.
			_, _ = reader.Say(v.keyed(i), strings.Repeat("x", 1<<19>>(i/4)))
		}
		before := v.ran("shop")
		for range 2 {
			if n, err := customer.Say(v.keyed("small"), ""); n != 7 || err != nil {
				v.Errorf("a call with a small outcome = %d, %v", n, err)
			}
		}
		large := strings.Repeat("x", 1000)
		_, first := customer.Say(v.keyed("large"), large)
		if _, retry := customer.Say(v.keyed("large"), large); !errors.Is(first, declined) || !hasNoOutcome(retry) {
			v.Errorf("a call with a large outcome = %.50v, and its retry = %.50v", first, retry)
		}
		if runs := v.ran("shop") - before; runs != 2 {
			v.Errorf("2 payments ran %d times", runs)
		}
	})
}

// TestOutsidersGetHalfOfTheKeys lets a guest use new keys until it is refused. Its retries and members' keys still work.
// A restart gives no more room, but time does.
func TestOutsidersGetHalfOfTheKeys(t *testing.T) {
	longtests.Extra(t)
	const age = 30 * time.Second
	atVenue(t, ServeOptions{IdempotencyCount: 10, IdempotencyAge: age, Idle: 10 * time.Second}, func(v *venue) {
		v.say = func(ctx context.Context, b *booth, _ string) (uint32, error) {
			err := b.count(ctx)
			return b.Said, err
		}
		guest := v.guest("a")
		wantAdmitted := func(round string, to chat.Room, want int) {
			v.stored("a") // waits for the host
			before := v.ran("a")
			for i := range 7 {
				_, err := to.Say(v.keyed(fmt.Sprint(round, i)), "")
				if i < want && err != nil || i >= want && !exc.IsType(err, exc.Overloaded) {
					v.Errorf("%s: call %d = %v, want %d calls to be admitted", round, i, err, want)
				}
			}
			if runs := v.ran("a") - before; runs != want {
				v.Errorf("%s: %d calls ran, want %d", round, runs, want)
			}
		}
		wantAdmitted("first", guest, 5)
		wantAdmitted("member", boothAt(v.door, "a"), 5)
		v.sim.Restart("host")
		wantAdmitted("restarted", guest, 0)
		if n, err := guest.Say(v.keyed("first0"), ""); n != 1 || err != nil {
			v.Errorf("a retry = %d, %v", n, err)
		}
		time.Sleep(age + 15*time.Second)
		wantAdmitted("later", guest, 5)
		v.sim.Kill(v.sim.Node("host"))
		time.Sleep(age + time.Second)
		v.sim.Restart("host")
		wantAdmitted("after a downtime", guest, 5)
	})
}
