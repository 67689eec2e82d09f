package names

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/examples/hello/greeting"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/ref"
)

// join publishes a bookkeeper for a group.
func (tc *testCluster) join(at string, b *guestbook, opt PublishOption) {
	tc.t.Helper()
	c := capnp.Client(greeting.Greeter_ServerToClient(bookkeeper{guestbook: b}))
	if err := tc.nodes[at].publish(tc.t.Context(), "book", c, opt); err != nil {
		tc.t.Fatal(err)
	}
}

func newGuestbook() *guestbook { return &guestbook{names: map[string]int{}} }

func (b *guestbook) calls() (sum int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, n := range b.names {
		sum += n
	}
	return sum
}

// Clients spread evenly over the members of a group. When a member joins, some clients move to it,
// and none move between the others.
func TestGroupSpreads(t *testing.T) {
	const members, clients = 5, 1000
	at := newTable(id("n"), 1)
	add := func(i int) {
		holder := id(fmt.Sprint("m", i))
		at.joined(holder)
		r := Record{Name: "g", State: Live, Holder: holder, Stamp: 1, Version: 1, Role: Active}
		if _, _, err := at.merge(holder, news{epoch: 1, version: 1, records: []Record{r}}); err != nil {
			t.Fatal(err)
		}
	}
	spread := func() (of map[string]transport.VatID, count map[transport.VatID]int) {
		of, count = map[string]transport.VatID{}, map[transport.VatID]int{}
		for i := range clients {
			c := fmt.Sprint("client ", i)
			of[c] = at.choices("g", id(c), 0)[0].Holder
			count[of[c]]++
		}
		return of, count
	}
	for i := range members {
		add(i)
	}
	before, _ := spread()
	add(members)
	after, count := spread()
	for c, holder := range after {
		if holder != before[c] && holder != id(fmt.Sprint("m", members)) {
			t.Fatalf("%s has moved from %s to %s, which is not new", c, before[c], holder)
		}
	}
	for holder, n := range count {
		if fair := clients / (members + 1); n < fair*3/4 || n > fair*5/4 {
			t.Errorf("%s has %d clients, want about %d", holder, n, fair)
		}
	}
	if len(count) != members+1 {
		t.Errorf("%d members have clients, want %d", len(count), members+1)
	}
}

// A group and a publication that has its name alone exclude each other.
func TestGroupExcludesSole(t *testing.T) {
	tc := newTestCluster(t, "a", "b", "c")
	publish := func(at, name string, opts ...PublishOption) error {
		return tc.nodes[at].publish(t.Context(), name, tc.nodes[at].object(t), opts...)
	}
	for _, tt := range []struct {
		at, name string
		opts     []PublishOption
		want     string // in the error, if any
	}{
		{"a", "group", []PublishOption{InGroup()}, ""},
		{"b", "group", nil, "that of a group"},
		{"b", "group", []PublishOption{AsStandby()}, ""},
		{"b", "group", []PublishOption{InGroup()}, ""}, // becomes active
		{"b", "group", nil, "withdraw it first"},
		{"a", "alone", nil, ""},
		{"b", "alone", []PublishOption{InGroup()}, "held at node a"},
		{"a", "alone", []PublishOption{InGroup()}, "withdraw it first"},
	} {
		if err := publish(tt.at, tt.name, tt.opts...); tt.want == "" && err != nil {
			t.Errorf("Publish(%q) at %s = %v", tt.name, tt.at, err)
		} else if tt.want != "" {
			wantError(t, err, exc.Failed, tt.want)
		}
	}
	var lines []string
	for _, r := range tc.nodes["c"].registry.List(t.Context()) {
		lines = append(lines, fmt.Sprint(r.Name, " ", r.State, " ", r.HolderName, " ", r.Role))
	}
	if want := []string{"alone live a sole", "group live a active", "group live b active"}; !slices.Equal(lines, want) {
		t.Errorf("List() = %q, want %q", lines, want)
	}
}

// A vat that is not a member of the cluster gets no clients of a group.
func TestGroupOutsider(t *testing.T) {
	tc := newTestCluster(t, "a", "b")
	tc.guest("x")
	tc.join("a", newGuestbook(), InGroup())
	err := Publish(t.Context(), tc.at("x", "b"), "book", greeting.Greeter_ServerToClient(greeter{"x"}), InGroup())
	wantError(t, err, exc.Failed, "only members can publish for a group")
	if err := Publish(t.Context(), tc.at("a", "b"), "other", greeting.Greeter_ServerToClient(greeter{"a"}), InGroup()); err != nil {
		t.Errorf("Publish() of a member at another one = %v", err)
	}
}

// Many nodes join a group at once. They do not refuse each other.
func TestGroupJoinedAtOnce(t *testing.T) {
	nodes := []string{"a", "b", "c", "d"}
	tc := newTestCluster(t, nodes...)
	var all sync.WaitGroup
	for _, at := range nodes {
		c := tc.nodes[at].object(t)
		all.Go(func() {
			if err := tc.nodes[at].publish(t.Context(), "g", c, InGroup()); err != nil {
				t.Errorf("Publish() at %s = %v", at, err)
			}
		})
	}
	all.Wait()
	for _, at := range nodes {
		if n := len(tc.nodes[at].registry.List(t.Context())); n != len(nodes) {
			t.Errorf("List() at %s has %d entries, want %d", at, n, len(nodes))
		}
	}
}

// A group is larger than a page of list.
func TestGroupListed(t *testing.T) {
	var all []Record
	for i := range 3 * MaxPage {
		name := "g"
		if i < 10 {
			name = fmt.Sprint("a", i)
		} else if i >= 2*MaxPage {
			name = fmt.Sprint("x", i)
		}
		all = append(all, Record{Name: name, Stamp: uint64(i)})
	}
	var got []Record
	for after, more := "", true; more; {
		var next []Record
		next, more = page(all, after)
		got = append(got, next...)
		after = got[len(got)-1].Name
	}
	if !slices.Equal(got, all) {
		t.Errorf("the pages have %d entries, want the same %d as the list", len(got), len(all))
	}
}

// A member is killed while others are alive. Its clients go to them before the cluster notices.
func TestGroupMemberLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, "a", "b", "client")
		defer tc.close()
		books := map[string]*guestbook{"a": newGuestbook(), "b": newGuestbook()}
		for at, book := range books {
			tc.join(at, book, InGroup())
		}
		g := tc.find("client")
		defer g.Release()
		if err := call(t.Context(), g, "first"); err != nil {
			t.Fatal(err)
		}
		lost, other := "a", "b"
		if books["b"].calls() > 0 {
			lost, other = other, lost
		}
		tc.nodes[lost].close()
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := call(ctx, g, "second"); err != nil || books[other].calls() != 1 {
			t.Errorf("the call after the loss of %s = %v; %s has got %d calls, want 1", lost, err, other, books[other].calls())
		}
	})
}

// A standby gets calls while no active member is alive, as the cluster sees it. A second standby
// waits for the first.
func TestGroupStandby(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, "active", "first", "second", "client")
		defer tc.close()
		books := map[string]*guestbook{}
		for _, at := range []string{"first", "second", "active"} {
			books[at] = newGuestbook()
			opt := AsStandby()
			if at == "active" {
				opt = InGroup()
			}
			tc.join(at, books[at], opt)
		}
		g := tc.find("client")
		defer g.Release()
		served := func(text, by string) {
			t.Helper()
			synctest.Wait()
			if err := call(t.Context(), g, text); err != nil || books[by].names[text] != 1 {
				t.Errorf("call %s = %v, want it at %s", text, err, by)
			}
		}
		served("one", "active")
		tc.nodes["active"].close()
		synctest.Wait()
		early := make(chan error, 1)
		go func() { early <- call(t.Context(), g, "early") }()
		synctest.Wait()
		if len(early) > 0 {
			t.Errorf("a call has returned %v, although the cluster does not know yet that the active member is lost", <-early)
		}
		for _, at := range []string{"first", "second", "client"} {
			tc.nodes[at].registry.Departed(id("active"), "has failed")
		}
		if err := <-early; err != nil {
			t.Errorf("the call that has waited = %v", err)
		}
		served("two", "first")

		time.Sleep(time.Millisecond) // The epoch is the time, and has to grow.
		tc.start("active")
		for _, at := range []string{"first", "second", "client"} {
			tc.meet("active", at)
		}
		tc.join("active", books["active"], InGroup())
		time.Sleep(longestPause + time.Second) // The client may have asked the old session first, and tries again after a pause.
		served("three", "active")
		tc.leave("active")
		tc.leave("first")
		served("four", "second")
	})
}

// TestGroupSlowMember adds an active member that does not answer at first. The clients leave the standby when it does.
func TestGroupSlowMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, "active", "standby", "client")
		defer tc.close()
		books := map[string]*guestbook{"active": newGuestbook(), "standby": newGuestbook()}
		tc.join("standby", books["standby"], AsStandby())
		g := tc.find("client")
		defer g.Release()
		if err := Ready(t.Context(), g); err != nil {
			t.Fatal(err)
		}
		var host ref.Ref
		refuse := func() { // a second call makes it accept again
			r := tc.nodes["active"].registry
			r.mu.Lock()
			defer r.mu.Unlock()
			r.host, host = host, r.host
		}
		refuse()
		tc.join("active", books["active"], InGroup())
		time.Sleep(time.Minute)
		refuse()
		time.Sleep(time.Minute)
		if err := call(t.Context(), g, "x"); err != nil || books["active"].calls() != 1 {
			t.Errorf("a call = %v, and the active member has got %d calls, want 1", err, books["active"].calls())
		}
	})
}

// TestGroupSilentMembers looks a group up while all members but one are silent. Each of them delays the lookup only a little. A caller that gives up
// before learns which member has not answered.
func TestGroupSilentMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := []string{"a", "b", "c", "d"}
		tc := newTestCluster(t, append(slices.Clone(members), "client")...)
		defer tc.close()
		for _, at := range members {
			tc.join(at, newGuestbook(), InGroup())
		}
		client := tc.nodes["client"].registry
		choices := client.known(t.Context(), query{name: "book", client: client.cfg.ID})
		for _, silent := range choices[:3] {
			tc.memory.Link(silent.Holder, client.cfg.ID).Hold()
		}
		ctx, cancel := context.WithTimeout(t.Context(), groupPatience/2)
		defer cancel()
		if _, _, err := client.Lookup(ctx, "book"); err == nil || !strings.Contains(err.Error(), client.display(choices[0].Holder)) {
			t.Errorf("Lookup() with little time = %v, want an error that names %s", err, client.display(choices[0].Holder))
		}
		began := time.Now()
		c, found, err := client.Lookup(t.Context(), "book")
		c.Release()
		if took := time.Since(began); err != nil || found.Holder != choices[3].Holder || took > 3*groupPatience {
			t.Errorf("Lookup() = %v, %v after %v, want the last member after %v", found.HolderName, err, took, 3*groupPatience)
		}
	})
}

// TestGroupRollingRestart restarts all members of a group under load, one after the other. No call
// is lost, none runs twice, and in the end each member has clients again.
func TestGroupRollingRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := []string{"a", "b", "c"}
		var clients []string
		for i := range 12 {
			clients = append(clients, fmt.Sprint("client", i))
		}
		tc := newTestCluster(t, append(slices.Clone(members), clients...)...)
		defer tc.close()
		all := newGuestbook()
		for _, at := range members {
			tc.join(at, all, InGroup())
		}
		var callers sync.WaitGroup
		stop := make(chan struct{})
		made := make([]int, len(clients))
		for i, at := range clients {
			g := tc.find(at)
			callers.Go(func() {
				defer g.Release()
				for ; ; made[i]++ {
					select {
					case <-stop:
						return
					case <-time.After(time.Duration(500+i) * time.Microsecond):
					}
					if err := call(t.Context(), g, fmt.Sprint(i, " ", made[i])); err != nil {
						t.Errorf("call %d of %s = %v", made[i], clients[i], err)
					}
				}
			})
		}
		last := map[string]*guestbook{}
		for _, at := range members {
			time.Sleep(10 * time.Millisecond)
			tc.leave(at)
			tc.start(at)
			for name := range tc.nodes {
				if name != at {
					tc.meet(at, name)
				}
			}
			last[at] = newGuestbook()
			tc.join(at, last[at], InGroup())
		}
		time.Sleep(10 * time.Millisecond)
		close(stop)
		callers.Wait()
		for _, book := range last {
			if book.calls() == 0 {
				t.Errorf("%d calls at the members: one has no clients after its restart", book.calls())
			}
			for name, n := range book.names {
				all.names[name] += n
			}
		}
		total := 0
		for i, n := range made {
			total += n
			for k := range n {
				if got := all.names[fmt.Sprint(i, " ", k)]; got != 1 {
					t.Errorf("call %d of %s has run %d times", k, clients[i], got)
				}
			}
		}
		if total != len(all.names) {
			t.Errorf("%d calls were made, and %d have run: %s", total, len(all.names), strings.Join(slices.Sorted(maps.Keys(all.names)), ", "))
		}
	})
}
