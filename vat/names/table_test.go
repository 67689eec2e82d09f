package names

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/api/directoryapi"
	"github.com/vatwork/vatwork/transport"
)

func held(t *testing.T, at *table, name string, now uint64) *ownName {
	t.Helper()
	o, err := at.begin(name, at.self, Sole, now)
	if err != nil {
		t.Fatal(err)
	}
	if err := at.establish(o); err != nil {
		t.Fatal(err)
	}
	return o
}

func namesOf(t *table) []string {
	var names []string
	for _, r := range t.all() {
		names = append(names, r.Name)
	}
	return names
}

func tables(names ...string) []*table {
	var all []*table
	for i, name := range names {
		all = append(all, newTable(id(name), uint64(i+1)))
	}
	for _, x := range all {
		for _, y := range all {
			if x != y {
				x.joined(y.self)
			}
		}
	}
	return all
}

// One of two concurrent claims wins, in whatever order they are made and answered.
func TestClaimsAtOnce(t *testing.T) {
	for stampA := range uint64(3) {
		for stampB := range uint64(3) {
			for order := range 6 {
				x := tables("a", "b")
				claims := make([]*ownName, 2)
				var refused [2]bool
				ask := func(i int) { // node i asks the other
					o := claims[i]
					free, _ := x[1-i].answerClaim(x[i].self, o.Record)
					refused[i] = !free
				}
				begin := func(i int, stamp uint64) {
					claims[i], _ = x[i].begin("n", x[i].self, Sole, 10+stamp)
				}
				steps := []func(){func() { begin(0, stampA) }, func() { begin(1, stampB) }, func() { ask(0) }, func() { ask(1) }}
				for _, i := range [][]int{{0, 1, 2, 3}, {0, 1, 3, 2}, {1, 0, 2, 3}, {1, 0, 3, 2}, {0, 2, 1, 3}, {1, 3, 0, 2}}[order] {
					steps[i]()
				}
				holders := 0
				for i := range 2 {
					if !refused[i] && x[i].establish(claims[i]) == nil {
						holders++
					}
				}
				if holders != 1 {
					t.Errorf("stamps %d and %d, order %d: %d holders, want 1", stampA, stampB, order, holders)
				}
			}
		}
	}
}

// News that arrive in the wrong order do not bring back a withdrawn name.
func TestMergeOutOfOrder(t *testing.T) {
	x := tables("a", "b")
	a, b := x[0], x[1]
	o := held(t, a, "n", 1)
	first := a.news(nil, true)
	a.end(o)
	gone := a.news(map[string]bool{"n": true}, false)
	held(t, a, "m", 2)
	second := a.news(map[string]bool{"m": true}, false)
	for _, n := range []news{second, gone, first} {
		if _, _, err := b.merge(a.self, n); err != nil {
			t.Fatal(err)
		}
	}
	if got := namesOf(b); !slices.Equal(got, []string{"m"}) {
		t.Errorf("names at b = %v, want m", got)
	}
	// News that are older than complete news have no effect after them.
	if _, _, err := b.merge(a.self, a.news(nil, true)); err != nil {
		t.Fatal(err)
	}
	if _, _, err := b.merge(a.self, news{epoch: a.epoch, version: first.version, records: first.records}); err != nil {
		t.Fatal(err)
	}
	if got := namesOf(b); !slices.Equal(got, []string{"m"}) {
		t.Errorf("names at b after complete news = %v, want m", got)
	}
	again := newTable(a.self, a.epoch+1)
	if _, _, err := b.merge(a.self, again.news(nil, true)); err != nil {
		t.Fatal(err)
	}
	if _, _, err := b.merge(a.self, first); err != nil {
		t.Fatal(err)
	}
	if got := namesOf(b); len(got) > 0 {
		t.Errorf("names at b of a restarted node = %v, want none", got)
	}
}

// A node has restarted, and late news of its earlier run arrive before it is asked for its names.
func TestMergeLateNewsAfterRestart(t *testing.T) {
	x := tables("a", "b")
	a, b := x[0], x[1]
	if _, _, err := b.merge(a.self, a.news(nil, true)); err != nil {
		t.Fatal(err)
	}
	if got := b.incomplete(); len(got) > 0 {
		t.Fatalf("incomplete() = %v after complete news, want none", got)
	}
	b.departed(a.self, "has left", time.Now())
	b.joined(a.self)
	if _, _, err := b.merge(a.self, a.news(nil, true)); err != nil {
		t.Fatal(err)
	}
	if got := b.incomplete(); !slices.Equal(got, []transport.VatID{a.self}) {
		t.Errorf("incomplete() = %v after late news, want a", got)
	}
}

// Both sides of a conflict come to the same result.
func TestConflict(t *testing.T) {
	for _, c := range []struct{ stampA, stampB uint64 }{{1, 2}, {2, 1}, {5, 5}} {
		x := tables("a", "b")
		a, b := x[0], x[1]
		held(t, a, "n", c.stampA)
		held(t, b, "n", c.stampB)
		_, atB, _ := b.merge(a.self, a.news(nil, true))
		_, atA, _ := a.merge(b.self, b.news(nil, true))
		if len(atA) != 1 || len(atB) != 1 || atA[0].lost == atB[0].lost {
			t.Errorf("stamps %+v: conflict at a = %+v, at b = %+v; want one that is lost", c, atA, atB)
		}
	}
}

func TestBounds(t *testing.T) {
	a := newTable(id("a"), 1)
	for i := range MaxNamesEach {
		if _, err := a.begin(fmt.Sprint("x", i), id("x"), Sole, 1); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := a.begin("one more", id("x"), Sole, 1); err == nil {
		t.Error("begin succeeds beyond MaxNamesEach")
	}
	for i := range MaxNames - MaxNamesEach {
		if _, err := a.begin(fmt.Sprint("a", i), a.self, Sole, 1); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := a.begin("one more", a.self, Sole, 1); err == nil {
		t.Error("begin succeeds beyond MaxNames")
	}
}

// FuzzNews decodes entries that a malicious member could send.
func FuzzNews(f *testing.F) {
	f.Add("n", uint16(1), string(id("x")), "why", uint64(1))
	f.Fuzz(func(t *testing.T, name string, state uint16, publisher, why string, version uint64) {
		r, err := recordFrom(id("b"), directoryapi.Entry{Name: name, State: directoryapi.EntryState(state), Version: version, Publisher: publisher, Why: why})
		if err != nil {
			return
		}
		if CheckName(r.Name) != nil || r.State > Gone || r.Holder != id("b") {
			t.Errorf("recordFrom() = %+v, want an error", r)
		}
		if _, err := transport.ParseVatID(string(r.Publisher)); r.Publisher != "" && err != nil {
			t.Errorf("recordFrom() = %+v, want an error", r)
		}
	})
}
