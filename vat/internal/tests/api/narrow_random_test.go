package api

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/internal/testutil/vaultapi"
	"github.com/vatwork/vatwork/vat"
)

// A heldWindow is a reference that a vat has got from the narrowed one.
type heldWindow struct {
	vaultapi.Window
	at     string
	grants []*vat.Grant // each of which ends it
}

// TestNarrowRandom lets holders do random things with a narrowed reference and all that they get from it, without waiting for most calls.
// The vault stays shut, a revoked reference stays dead, and the host forgets everything when the holders are gone.
func TestNarrowRandom(t *testing.T) {
	longtests.Extra(t)
	for seed := range longtests.Pick[uint64](10, 200) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inBank(t, func(b *bank) {
				b.holdAtRandom(rand.New(rand.NewPCG(seed, 0)))
				for _, name := range []string{"alice", "bob", "dave"} {
					b.at(name).close()
				}
				time.Sleep(time.Minute)
				synctest.Wait()
				b.carol.visitor, b.erin.visitor = vaultapi.Visitor{}, vaultapi.Visitor{}
				for i := 0; len(b.erin.vat.Narrowed())+len(b.carol.vat.Narrowed()) > 0; i++ {
					if i == 200 {
						b.Fatalf("the host keeps %+v\n%s", b.carol.vat.Narrowed(), b.erin.vat.Tree())
					}
					runtime.GC() // The vaults leave their references to the collector. Their vats release them in the next turn.
					synctest.Wait()
					time.Sleep(time.Second) // A loan holds its guard until the next renewal.
				}
			})
		})
	}
}

func (b *bank) holdAtRandom(random *rand.Rand) {
	ctx, vats := b.Context(), []string{"alice", "bob", "dave"}
	first, _ := b.narrow("bob", b.whole, onlyWindow)
	all, revoked := []heldWindow{{first, "bob", nil}}, map[*vat.Grant]bool{}
	for range 100 {
		x, other := all[random.IntN(len(all))], all[random.IntN(len(all))]
		brief, cancel := context.WithTimeout(ctx, time.Duration(random.IntN(3000))*time.Millisecond)
		defer cancel()
		add := func(got vaultapi.Window) { all = append(all, heldWindow{got, x.at, x.grants}) }
		switch random.IntN(13) {
		case 0:
			add(x.Itself(ctx))
		case 1:
			add(x.Later(ctx))
		case 2:
			add(x.Next(ctx))
		case 3:
			add(x.Early(brief))
		case 4:
			if other.at == x.at {
				add(x.Echo(ctx, other.Window))
			}
		case 5:
			go x.WaitNext(brief, false)
		case 6:
			go x.Visit(brief, vaultapi.VisitorFunc(func(ctx context.Context, v vaultapi.Window) error { return vaultapi.Vault(v).Open(ctx) }))
		case 7:
			go x.OpenOther(brief, x.Window)
		case 8:
			if to := vats[random.IntN(len(vats))]; to != x.at {
				all = append(all, heldWindow{b.pass(x.Window, x.at, to), to, x.grants})
			}
		case 9:
			if derived, grant, err := vat.Narrow(brief, b.at(x.at).Vat, x.Window); err == nil {
				all = append(all, heldWindow{derived, x.at, append([]*vat.Grant{grant}, x.grants...)})
			}
		case 10:
			if len(x.grants) > 0 {
				revoked[x.grants[0]] = x.grants[0].Revoke(ctx) == nil
			}
		case 11:
			time.Sleep(time.Second / 2)
		default:
			if err := vaultapi.Vault(x.Window).Open(brief); err == nil {
				b.Error("Open() has succeeded")
			}
			err := look(ctx, x.Window)
			for _, grant := range x.grants {
				if revoked[grant] && err == nil {
					b.Error("Look() has succeeded after Revoke")
				}
			}
			if len(revoked) == 0 && errors.Is(err, vat.Revoked) {
				b.Errorf("Look() = %v before any Revoke", err)
			}
		}
	}
}
