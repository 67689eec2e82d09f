//go:build unix

package postgres

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/saved/internal/storage"
	"github.com/vatwork/vatwork/vat/ref"
)

// A sortedEntries is a storage.Ranger that leaves selections to package storage.
type sortedEntries []saved.Entry

func (all sortedEntries) Range(_ context.Context, prefix, after string) iter.Seq2[saved.Entry, error] {
	return func(yield func(saved.Entry, error) bool) {
		for _, e := range all {
			if e.Key > after && strings.HasPrefix(e.Key, prefix) && !yield(e, nil) {
				return
			}
		}
	}
}

// anEarlyObject has the layout of the first release's objects.
type anEarlyObject struct{ storeapi.Object }

func (*anEarlyObject) CapnpSize() capnp.ObjectSize { return capnp.ObjectSize{PointerCount: 2} }
func (o *anEarlyObject) WriteCapnp(w ref.Writer) {
	w.SetText(0, o.Kind)
	w.SetData(1, o.Recipe)
}

// TestSelect compares the server's selections with those of package storage, over objects and events of several owners, some of
// them damaged, and over more entries than one statement examines.
func TestSelect(t *testing.T) {
	pool, _ := connect(t)
	_, held := takeThree(t, New(pool, Options{Store: t.Name(), Takeover: time.Hour}))
	random, owners := rand.New(rand.NewPCG(1, 1)), []string{"", "user", "users", "use", "x\x00y\xff", strings.Repeat("k", 512)}
	var all sortedEntries
	for i := range 600 {
		owner, data := owners[i%len(owners)], bytes.Repeat([]byte("user\x00"), []int{0, 1, 2000}[random.IntN(3)])
		x := []ref.Struct{
			&storeapi.Object{Kind: owner, Recipe: data, Key: "user"}, &anEarlyObject{storeapi.Object{Kind: owner, Recipe: data}},
			&storeapi.Event{Number: int64(i), Key: owner, Data: data},
		}[random.IntN(3)]
		value, err := ref.Marshal(x)
		if err != nil {
			t.Fatal(err)
		}
		for _, other := range owners[1:] {
			if storeapi.IsOwner(other, value) != (other == owner) {
				t.Fatalf("IsOwner(%.10q) is wrong for a %T of %.10q", other, x, owner)
			}
		}
		switch random.IntN(8) {
		case 0:
			if value = value[:random.IntN(len(value))]; !storeapi.IsOwner("user", value) {
				t.Fatalf("IsOwner leaves out a truncated %T", x)
			}
		case 1:
			value[random.IntN(min(len(value), 48))] ^= 1 << random.IntN(3)
		}
		all = append(all, saved.Entry{Key: fmt.Sprintf("a%04d", i), Value: value})
	}
	for i := range storage.ScanSize + 2 {
		value, _ := ref.Marshal(&storeapi.Event{Key: owners[1+min(i, 1)-i/(storage.ScanSize+1)]})
		all = append(all, saved.Entry{Key: fmt.Sprintf("b%05d", i), Value: value})
	}
	if err := held[0].Set(t.Context(), all...); err != nil {
		t.Fatal(err)
	}
	selections := []storage.Selection{
		{Prefix: "a", After: "a0100", Before: "a0500", Limit: 1}, {Prefix: "a", Want: storage.Keys}, {Prefix: "a", Owner: "user", Bytes: 15_000},
		{Prefix: "a", Owner: "user", Want: storage.Keys, Limit: 7}, {Prefix: "b", Owner: "user"}, {Prefix: "c", Owner: "user"},
		{Prefix: "a", SkipsZeroFrom: "a0100"}, {Prefix: "a", MaxValueBytes: storage.MaxMarkBytes},
		{Prefix: "a", Descending: true}, {Prefix: "a", After: "a0100", Before: "a0500", Descending: true, Bytes: 15_000}, {Prefix: "c", Descending: true},
		{Prefix: "b", Descending: true, Total: 1}, {Prefix: "b", Descending: true, Total: 1001}, {Prefix: "b", Total: 1001},
	}
	for _, owner := range owners {
		selections = append(selections, storage.Selection{Prefix: "a", Owner: owner})
	}
	for _, s := range selections {
		read := func(db storage.Ranger) (entries []saved.Entry, count int64) {
			for e, err := range storage.Entries(t.Context(), db, s) {
				if entries = append(entries, e); err != nil {
					t.Fatal(err)
				}
			}
			if s.Total > 0 && len(entries) != s.Total || len(entries) > 1 && (entries[0].Key > entries[1].Key) != s.Descending {
				t.Errorf("%+.20v: got %d entries, beginning with %q", s, len(entries), entries[0].Key)
			}
			ascending := s
			ascending.Descending = false
			count, err := storage.CountEntries(t.Context(), db, ascending)
			if err != nil {
				t.Fatal(err)
			}
			return entries, count
		}
		got, gotCount := read(held[0])
		want, wantCount := read(all)
		if !slices.EqualFunc(got, want, func(a, b saved.Entry) bool { return reflect.DeepEqual(a, b) }) || gotCount != wantCount {
			t.Errorf("%+.20v: got %d entries of %d, want %d of %d", s, len(got), gotCount, len(want), wantCount)
		}
	}
}

// TestIdleRenewals shows that a node receives the rows of the slots only when they have changed.
func TestIdleRenewals(t *testing.T) {
	pool, _ := connect(t)
	m, held := takeThree(t, New(pool, Options{Store: t.Name(), Takeover: time.Hour}))
	owner := renew(t, m).Owners[1]
	if again := renew(t, m).Owners[1]; owner == "" || again != owner {
		t.Errorf("the owner is %q and then %q", owner, again)
	}
	found, err := pool.Query(renewMember, m.db.memberStore(m.id), "1h", m.db.slotPrefix(), m.db.memberPrefix(), 0, m.incarnation, m.slots.digest)
	if err != nil {
		t.Fatal(err)
	}
	count := 0
	for found.Next() {
		count++
	}
	if count != 1 || found.Err() != nil {
		t.Errorf("a renewal returns %d rows, want that of the member: %v", count, found.Err())
	}
	if _, err := pool.Exec(`UPDATE vatwork_stores SET holder = 'other' WHERE store = $1`, m.db.slotStore(1)); err != nil {
		t.Fatal(err)
	}
	if renew(t, m); held[1].Err() == nil || held[2].Err() != nil {
		t.Errorf("after slot 1 got another holder, the errors are %v and %v", held[1].Err(), held[2].Err())
	}
}

// TestGenerationInBloatedTable shows that the check of each index query doesn't read the rest of vatwork_stores, with or without
// the settings of its function.
func TestGenerationInBloatedTable(t *testing.T) {
	pool := inSchema(t, "bloated", "")
	takeThree(t, New(pool, Options{Takeover: time.Hour}))
	run(t, pool, `INSERT INTO vatwork_stores SELECT 'saved@' || i, 0, 0, repeat('x', 1000) FROM generate_series(1, 3000) i`,
		`DELETE FROM vatwork_stores WHERE starts_with(store, 'saved@') AND store <> 'saved@3000'`, `VACUUM ANALYZE vatwork_stores`)
	var plan string
	if err := pool.QueryRow(`EXPLAIN (FORMAT JSON) SELECT `+generation, "saved#").Scan(&plan); err != nil || strings.Contains(plan, "Seq Scan") {
		t.Errorf("%v: the plan is %s", err, plan)
	}
}
