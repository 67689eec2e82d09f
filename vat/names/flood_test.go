package names

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/vat/ref"
)

// waiting returns how many calls of other vats wait for members at a node.
func (n *testNode) waiting() int { return n.registry.waiting.total() }

// TestFloodBounded makes more calls than MaxWaiting allows, from a vat that is not a member, while a member is silent. Calls
// beyond the limit fail at once, and the others end with the session.
func TestFloodBounded(t *testing.T) {
	floods := []struct {
		name string
		call func(ctx context.Context, d Directory, i int, own capnp.Client) error
	}{
		{"list", func(ctx context.Context, d Directory, _ int, _ capnp.Client) error {
			_, err := List(ctx, d)
			return err
		}},
		{"describe", func(ctx context.Context, d Directory, i int, _ capnp.Client) error {
			_, err := Describe(ctx, d, fmt.Sprint(i))
			return err
		}},
		{"lookup", func(ctx context.Context, d Directory, i int, _ capnp.Client) error {
			_, err := Lookup[capnp.Client](ctx, d, fmt.Sprint(i))
			return err
		}},
		{"withdraw", func(ctx context.Context, d Directory, i int, _ capnp.Client) error {
			return Withdraw(ctx, d, fmt.Sprint(i))
		}},
		{"publish", func(ctx context.Context, d Directory, i int, own capnp.Client) error {
			return Publish(ctx, d, fmt.Sprint(i), own.AddRef())
		}},
	}
	for _, tt := range floods {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tc := newTestCluster(t, "a", "b")
				tc.memory.Link(id("a"), id("b")).Hold()
				x := tc.guest("x")
				d, own := tc.at("x", "a"), x.object(t)
				defer own.Release()
				const beyond = 10
				errs := make(chan error, MaxWaiting+beyond)
				for i := range MaxWaiting + beyond {
					go func() { errs <- tt.call(t.Context(), d, i, own) }()
				}
				synctest.Wait()
				if got := tc.nodes["a"].waiting(); got != MaxWaiting {
					t.Errorf("%d calls wait, want %d", got, MaxWaiting)
				}
				if len(errs) != beyond {
					t.Fatalf("%d calls have failed, want %d", len(errs), beyond)
				}
				wantError(t, <-errs, exc.Overloaded, "MaxWaiting allows no more")
				x.close()
				synctest.Wait()
				if got := tc.nodes["a"].waiting(); got != 0 {
					t.Errorf("%d calls wait for a vat that has hung up", got)
				}
				tc.close()
			})
		})
	}
}

// List reads the names in pages. All callers share one ordered list.
func TestListPages(t *testing.T) {
	tc := newTestCluster(t, "a")
	r := tc.nodes["a"].registry
	const n = 2*MaxPage + 1
	for i := range n {
		held(t, r.table, fmt.Sprintf("%04d", i), 1)
	}
	tc.guest("x")
	d := tc.at("x", "a")
	directory, release := d.borrow()
	defer release()
	if entries, more, _, err := directory.List(t.Context(), ""); err != nil || len(entries) != MaxPage || !more {
		t.Errorf("the first page has %d entries, %v, more: %v; want %d and more", len(entries), err, more, MaxPage)
	}
	all, err := List(t.Context(), d)
	if err != nil || len(all) != n {
		t.Fatalf("List returns %d records, %v; want %d", len(all), err, n)
	}
	for i, r := range all {
		if want := fmt.Sprintf("%04d", i); r.Name != want {
			t.Fatalf("List returns %q at %d, want %q", r.Name, i, want)
		}
	}
	if one, two := r.list(t.Context()), r.list(t.Context()); &one[0] != &two[0] {
		t.Error("two callers do not share a list")
	}
}

// A vat gets one directory object and one object for each publication, however often it asks.
func TestOneServerForEachVat(t *testing.T) {
	tc := newTestCluster(t, "a")
	r := tc.nodes["a"].registry
	first, second := ref.Of(r.OfferFor(id("x"))), ref.Of(r.OfferFor(id("x")))
	defer second.Release()
	if !first.IsSame(second) {
		t.Error("a vat has two directories at one node")
	}
	first.Release()
	other := ref.Of(r.OfferFor(id("y")))
	if other.IsSame(second) {
		t.Error("two vats have one directory")
	}
	other.Release()
	eventually(t, "a directory without references is kept", func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		return len(r.servers) == 1
	})
	d := tc.own("a")
	one := tc.publish(d, "n", tc.nodes["a"].object(t))
	if two := tc.publish(d, "n", tc.nodes["a"].object(t)); !one.IsSame(two) {
		t.Error("a name has two publications")
	}
}

// MaxWatches bounds the watches of a vat, with its calls that wait for the end of a publication.
func TestWatchesBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, "a")
		x := tc.guest("x")
		p := tc.publish(tc.at("x", "a"), "n", x.object(t))
		const beyond = 10
		errs := make(chan error, MaxWatches+beyond)
		for range MaxWatches + beyond {
			go func() { _, err := p.Ended(t.Context()); errs <- err }()
		}
		synctest.Wait()
		if len(errs) != beyond {
			t.Fatalf("%d calls have failed, want %d", len(errs), beyond)
		}
		wantError(t, <-errs, exc.Overloaded, "MaxWatches allows no more")
		for _, err := range Watch(t.Context(), tc.at("x", "a"), "n") {
			wantError(t, err, exc.Overloaded, "MaxWatches allows no more")
		}
		x.close()
		synctest.Wait()
		if n := tc.nodes["a"].registry.Stats().Watches; n != 0 {
			t.Errorf("%d watches are served for a vat that has hung up", n)
		}
		tc.close()
	})
}

// The outbox of a silent member does not grow with the number of names that come and go.
func TestOutboxBounded(t *testing.T) {
	o := &outbox{changed: map[string]bool{}}
	for i := range 3 * MaxNames {
		o.add(fmt.Sprint(i))
	}
	if len(o.changed) > MaxNames || !o.all {
		t.Errorf("%d names are to be told one by one, all: %v; want at most %d, and all", len(o.changed), o.all, MaxNames)
	}
}

// A member that keeps too many withdrawn names gets complete news, and then knows new names.
func TestManyWithdrawn(t *testing.T) {
	tc := newTestCluster(t, "a", "b")
	a, b := tc.nodes["a"].registry, tc.nodes["b"].registry
	withdrawn := news{epoch: a.table.epoch, version: 1}
	for i := range 2 * MaxNames {
		withdrawn.records = append(withdrawn.records, Record{Name: fmt.Sprint(i), Holder: id("a"), Version: 1})
	}
	a.table.version = 1
	if _, _, err := b.table.merge(id("a"), withdrawn); err != nil {
		t.Fatal(err)
	}
	tc.publish(tc.own("a"), "n", tc.nodes["a"].object(t))
	eventually(t, "b does not know n", func() bool { return tc.known("b", "n").State == Live })
}
