package names

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
)

// Fifty nodes publish a name each, all at once, and each finds those of others.
func TestFiftyNodes(t *testing.T) {
	synctest.Test(t, fiftyNodes) // in real time, members on a busy machine would take longer than Patience
}

func fiftyNodes(t *testing.T) {
	n := longtests.Pick(12, 50)
	nodes := make([]string, n)
	for i := range nodes {
		nodes[i] = fmt.Sprintf("n%02d", i)
	}
	tc := newTestCluster(t, nodes...)
	var all sync.WaitGroup
	for _, at := range nodes {
		what := tc.nodes[at].object(t)
		all.Go(func() {
			if err := tc.nodes[at].publish(t.Context(), "of "+at, what); err != nil {
				t.Errorf("Publish at %s: %v", at, err)
			}
		})
	}
	all.Wait()
	for i, at := range nodes {
		all.Go(func() {
			d := tc.nodes[at].registry.Local()
			defer d.Release()
			for k := range 7 {
				of := nodes[(i+7*k)%n]
				if got, err := greet(t.Context(), d, "of "+of); err != nil || got != "hello you, from "+of {
					t.Errorf("greet(of %s) at %s = %q, %v", of, at, got, err)
				}
			}
		})
	}
	all.Wait()
	tc.close()
}

// A lookup of an unknown name asks a few members at a time, and stops when one knows the name.
func TestAskFewAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var nodes []string
		for i := range 3 * maxAsking {
			nodes = append(nodes, string(rune('a'+i)))
		}
		tc := newTestCluster(t, nodes...)
		r := tc.nodes["a"].registry
		for _, other := range nodes[1:] {
			tc.memory.Link(id("a"), id(other)).Hold()
		}
		found := make(chan Record)
		go func() { found <- r.Describe(t.Context(), "n") }()
		synctest.Wait()
		r.mu.Lock()
		if n := len(r.outboxes); n != maxAsking {
			t.Errorf("%d members are asked at a time, want %d", n, maxAsking)
		}
		r.mu.Unlock()
		for _, other := range nodes[1:] {
			tc.memory.Link(id("a"), id(other)).Free()
		}
		if got := <-found; got.State != Absent {
			t.Errorf("Describe = %+v, want it absent", got)
		}
		if n := len(r.incomplete()); n != 0 {
			t.Errorf("%d members were not asked", n)
		}
		tc.close()
	})
}

// A silent member delays a publisher by Patience at most, and hears of the name when it answers again.
func TestSilentMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, "a", "b", "c")
		link := tc.memory.Link(id("a"), id("b"))
		link.Hold()
		begun := time.Now()
		tc.publish(tc.own("a"), "n", tc.nodes["a"].object(t))
		if took := time.Since(begun); took > Patience {
			t.Errorf("Publish took %v, want %v at most", took, Patience)
		}
		tc.wantGreeting(tc.own("c"), "n", "a")
		begun = time.Now()
		if all := tc.nodes["a"].registry.List(t.Context()); len(all) != 1 || time.Since(begun) > Patience {
			t.Errorf("List = %+v after %v, want one name within %v", all, time.Since(begun), Patience)
		}
		link.Free()
		time.Sleep(2*maxPause + Patience)
		if r := tc.known("b", "n"); r.State != Live {
			t.Errorf("known(b, n) = %+v, want it live", r)
		}
		tc.close()
	})
}

// Silent members delay only the first of several names. When they answer again, they are asked again.
func TestSilentMembersDelayOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, "a", "b", "c", "d")
		defer tc.close()
		silent := []string{"b", "c"}
		for _, other := range silent {
			tc.memory.Link(id("a"), id(other)).Hold()
		}
		begun := time.Now()
		for _, name := range []string{"first", "second", "third"} {
			tc.publish(tc.own("a"), name, tc.nodes["a"].object(t))
		}
		if took := time.Since(begun); took > Patience {
			t.Errorf("publishing three names took %v, want %v at most", took, Patience)
		}
		for _, other := range silent {
			tc.memory.Link(id("a"), id(other)).Free()
		}
		time.Sleep(2*maxPause + Patience)
		tc.nodes["b"].forge(t, "of b") // Only b knows the name.
		_, err := publish(t.Context(), tc.own("a"), "of b", tc.nodes["a"].object(t))
		wantError(t, err, exc.Failed, "held at node b")
	})
}

// A name whose host or holder is gone is forgotten after Hold.
func TestGoneForHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, "a", "b", "c")
		x := tc.guest("x")
		tc.publish(tc.at("x", "a"), "of x", x.object(t))
		tc.publish(tc.own("b"), "of b", tc.nodes["b"].object(t))
		x.close()
		tc.nodes["b"].close()
		for _, at := range []string{"a", "c"} {
			tc.nodes[at].registry.Departed(id("b"), "has failed")
		}
		synctest.Wait()
		for _, want := range []State{Gone, Absent} {
			for _, at := range []string{"a", "c"} {
				for _, name := range []string{"of x", "of b"} {
					if r := tc.known(at, name); r.State != want {
						t.Errorf("known(%s, %q) = %+v, want state %v", at, name, r, want)
					}
				}
			}
			time.Sleep(Hold + time.Second)
		}
		if n := len(tc.nodes["c"].registry.table.others); n != 1 {
			t.Errorf("%d other nodes are known at c, want 1", n)
		}
		tc.close()
	})
}

// mergedNames is the number of names that TestMergeAllocationIsConstant publishes, one at a time.
const mergedNames = 2200

// News of one name allocate the same, however many names the member has.
func TestMergeAllocationIsConstant(t *testing.T) {
	x := tables("a", "b")
	next := 0
	publish := func(n int) (bytes uint64) {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range n {
			next++
			name := fmt.Sprint("name", next)
			held(t, x[0], name, 1)
			if _, _, err := x[1].merge(x[0].self, x[0].news(map[string]bool{name: true}, false)); err != nil {
				t.Fatal(err)
			}
		}
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	first := publish(200)
	publish(mergedNames - 400)
	if last := publish(200); last > 2*first {
		t.Errorf("the first 200 names allocated %d bytes, and the last ones %d", first, last)
	}
}

// TestMergeDoesNotScan runs the test above with coverage counters, because a scan of all names needn't allocate. With
// one, some statement would run about a thousand times per name.
func TestMergeDoesNotScan(t *testing.T) {
	longtests.Only(t) // It builds the package again.
	profile := filepath.Join(t.TempDir(), "profile")
	cmd := exec.Command("go", "test", "-run=^TestMergeAllocationIsConstant$", "-count=1", "-covermode=count", "-coverprofile="+profile)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	text, err := os.ReadFile(profile)
	if err != nil {
		t.Fatal(err)
	}
	var hottest string
	var most int
	for _, line := range strings.Split(strings.TrimSpace(string(text)), "\n")[1:] { // The first line has the mode.
		var block string
		var statements, runs int
		if _, err := fmt.Sscan(line, &block, &statements, &runs); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		if runs > most {
			hottest, most = block, runs
		}
	}
	if most < mergedNames || most > 10*mergedNames {
		t.Errorf("%s ran %d times for %d names, want 1 to 10 times per name", hottest, most, mergedNames)
	}
}

// Members do not keep a record of every name that was withdrawn.
func TestWithdrawnNamesAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, "a", "b")
		defer tc.close()
		a, b := tc.nodes["a"], tc.nodes["b"]
		tc.publish(tc.own("a"), "stays", a.object(t))
		for i := range 3 * minWithdrawn {
			name := fmt.Sprint("name", i)
			if err := a.publish(t.Context(), name, a.object(t)); err != nil {
				t.Fatal(err)
			}
			if _, err := a.registry.Withdraw(t.Context(), name, id("a")); err != nil {
				t.Fatal(err)
			}
		}
		tc.wantGreeting(tc.own("b"), "stays", "a")
		b.registry.mu.Lock()
		defer b.registry.mu.Unlock()
		if n := len(b.registry.table.others[id("a")].records); n > 1+minWithdrawn {
			t.Errorf("b has %d records of a, which holds one name", n)
		}
	})
}
