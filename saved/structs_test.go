//go:build unix

package saved_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/api/structid"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/internal/testutil/walletapi"
	. "github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat/ref"
)

// Any two structs with a number in the first word will do.
type (
	deposited = storeapi.Bounds
	withdrawn = storeapi.Event
)

func wantWrongStruct(t *testing.T, what string, err error) {
	t.Helper()
	if !errors.Is(err, WrongStruct) {
		t.Errorf("%s: %v, want WrongStruct", what, err)
	}
}

// TestEventsKeepTheirStruct tells a feed's events apart by the struct that reads them.
func TestEventsKeepTheirStruct(t *testing.T) {
	atDepots(t, func(d *depot) {
		withoutID := fixture.Must(ref.Marshal(&deposited{Removed: 5}))
		d.in("a", func(ctx context.Context, p *purse) error {
			return p.add(ctx, 0, Emit(deposited{Removed: 100}), Emit(withdrawn{Number: 30}), EmitBytes(withoutID))
		})
		sum, count := int64(0), 0
		for event, err := range Follow(d.Context(), d.host(), purses.Name(), "") {
			d.check(err)
			in, out := deposited{Removed: 1}, withdrawn{}
			if err := event.Read(&in); err == nil {
				sum += in.Removed
			} else {
				wantWrongStruct(d.T, "Read", err)
				d.check(event.Read(&out))
				if sum -= out.Number; in.Removed != 1 {
					d.Error("a refused Read has changed its struct")
				}
			}
			if count++; count == 3 {
				break
			}
		}
		if sum != 75 {
			d.Errorf("the sum is %d, want 75", sum)
		}
	}, "file")
}

// serveAs restarts the host with another declaration of the purses, whose state and values have the struct R.
func serveAs[R any, P interface {
	*R
	ref.Struct
}](d *depot, key func(R) IndexKey) (*Collection[R], *Index[R]) {
	kind := Declare[walletapi.Wallet, R, P](purses.Name())
	values := CollectionOf[R, P](kind, "values", key)
	index := IndexOf(kind, "all", 1, func(R) []IndexKey { return []IndexKey{{1}} })
	d.kinds = []AnyKind{Implement(kind, walletapi.WalletMethods, func(context.Context, R) (walletapi.WalletServer, error) {
		return &purse{depot: d}, nil
	})}
	d.sim.Restart("host")
	return values, index
}

// TestStatesKeepTheirStruct declares a kind with another struct by mistake, then correctly, and then with a renamed one.
func TestStatesKeepTheirStruct(t *testing.T) {
	fileDepot(t, func(d *depot) {
		d.deploy()
		values, _ := serveAs(d, func(deposited) IndexKey { return IndexKey{1} })
		d.in("a", func(ctx context.Context, _ *purse) error { return Write(ctx, Recipe(deposited{Removed: 105})) })
		d.in("b", func(ctx context.Context, _ *purse) error { return Write(ctx, values.Put(deposited{Removed: 7})) })

		others, index := serveAs(d, func(withdrawn) IndexKey { return IndexKey{1} })
		err := d.try("a", func(ctx context.Context, _ *purse) error { return Write(ctx, Recipe(withdrawn{Number: 5})) })
		wantWrongStruct(d.T, "a call", err)
		fixture.WantError(d.T, err, fmt.Sprintf("@%#x, and can't be read as storeapi.Event", structid.Of(new(deposited))))
		d.in("b", func(ctx context.Context, _ *purse) error { // It has never stored a state.
			_, _, err := others.Get(ctx, 1)
			wantWrongStruct(d.T, "Get", err)
			_, next, err := others.List(ctx, Query{})
			if wantWrongStruct(d.T, "List", err); next != "" {
				d.Error("List offers to skip the value as damaged")
			}
			return nil
		})
		err = nil
		for _, err = range index.Find(d.Context(), d.host(), Query{}) {
			break
		}
		if !errors.Is(err, Unindexed) { // That depends on whether the node has checked the index yet.
			wantWrongStruct(d.T, "Find", err)
		}

		Renamed[storeapi.Demand](structid.Of(new(deposited)))
		renamed, byState := serveAs(d, func(storeapi.Demand) IndexKey { return IndexKey{1} })
		d.in("a", func(context.Context, *purse) error { return nil })
		d.in("b", func(ctx context.Context, _ *purse) error {
			value, _, err := renamed.Get(ctx, 1)
			if value.Messages != 7 {
				d.Errorf("the renamed struct reads %+v", value)
			}
			return err
		})
		var states []uint32
		for row, err := range byState.Find(d.Context(), d.host(), Query{}) {
			if states = append(states, row.State.Messages); err != nil {
				d.Fatal(err)
			}
		}
		if len(states) != 1 || states[0] != 105 {
			d.Errorf("the renamed struct reads the states %v, want 105", states)
		}
	})
}

// TestStructIDIsNotCounted writes a state, a value and an event of exactly their limits.
func TestStructIDIsNotCounted(t *testing.T) {
	fileDepot(t, func(d *depot) {
		d.deploy()
		values, _ := serveAs(d, func(withdrawn) IndexKey { return IndexKey{1} })
		empty := len(fixture.Must(ref.Marshal(new(withdrawn))))
		for limit, changes := range map[int][]func(withdrawn) Change{
			MaxRecipeBytes: {Recipe[withdrawn], values.Put},
			MaxEventBytes:  {Emit[withdrawn]},
		} {
			for _, change := range changes {
				write := func(size int) error {
					return d.try("a", func(ctx context.Context, _ *purse) error {
						return Write(ctx, change(withdrawn{Data: make([]byte, size-empty)}))
					})
				}
				if d.check(write(limit)); !errors.Is(write(limit+1), LimitExceeded) {
					d.Errorf("more than %d bytes are not refused", limit)
				}
			}
		}
	})
}
