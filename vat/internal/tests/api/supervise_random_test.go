package api

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/vat"
)

var firstTree = flag.Uint64("tree", 1, "the first seed of the random supervision trees")

func forTrees(t *testing.T, f func(tr *troupe, rnd *rand.Rand, root role)) {
	for seed := range uint64(longtests.Pick(100, 3000)) {
		seed += *firstTree
		rnd := rand.New(rand.NewPCG(seed, 0))
		inWorld(t, func(w *world) {
			tr := w.troupe("alice")
			f(tr, rnd, randomRole(rnd, "r", 3))
			tr.wantNothingLeft()
		}, "alice")
		if t.Failed() {
			t.Fatalf("repeat this with -tree %d", seed)
		}
	}
}

func randomRole(rnd *rand.Rand, name string, depth int) role {
	r := role{name: name, policy: actors.Policy{Restarts: 1 + rnd.IntN(4), Within: 1000 * time.Hour, Children: actors.Strategy(rnd.IntN(3))}}
	if name != "r" && rnd.IntN(5) == 0 {
		r.policy.On = actors.Directive(1 + rnd.IntN(2))
	}
	for i := range min(depth, 1) * (1 + rnd.IntN(3)) {
		r.children = append(r.children, randomRole(rnd, string(rune('a'+i)), rnd.IntN(depth)))
	}
	return r
}

// wantNothingLeft stops the root, and looks for actors, names and timers. synctest looks for goroutines.
func (tr *troupe) wantNothingLeft() {
	_ = vat.Stop(tr.Context(), tr.vat, tr.ref("r"), nil)
	time.Sleep(10 * time.Minute)
	for o := range tr.vat.Objects() {
		tr.Errorf("%s is left", o.Name)
	}
	for path, p := range tr.puppets {
		if _, isTaken := tr.vat.ActorSystem().ProcessRegistry.GetLocal("vat/object/" + path); isTaken || p.self.Context().Err() == nil {
			tr.Errorf("the name or the context of %s is left", path)
		}
	}
	tr.takeLog()
	time.Sleep(time.Hour)
	tr.wantLog("")
}

// A model predicts the starts and stops of a tree, with one event at a time.
type model struct {
	log      []string
	refusals map[string]int
}

type modelActor struct {
	role
	path     string
	parent   *modelActor
	live     []*modelActor // its children
	failures int
	isUp     bool // it has an instance whose Shutdown is due
	isGone   bool
}

func (m *model) start(a *modelActor) (ok bool) {
	if m.refusals[a.path] > 0 {
		m.refusals[a.path]--
		m.log = append(m.log, "!"+a.path)
		return false
	}
	m.log = append(m.log, "+"+a.path)
	for _, r := range a.children {
		child := &modelActor{role: r, path: a.path + "/" + r.name, parent: a}
		if a.live = append(a.live, child); !m.start(child) {
			m.stop(child)
			return false
		}
	}
	a.isUp = true
	return true
}

func (m *model) endInstance(a *modelActor) {
	for len(a.live) > 0 {
		m.stop(a.live[len(a.live)-1])
	}
	if a.isUp {
		m.log = append(m.log, "-"+a.path)
	}
	a.isUp = false
}

func (m *model) stop(a *modelActor) {
	m.endInstance(a)
	if a.isGone = true; a.parent != nil {
		a.parent.live = slices.DeleteFunc(a.parent.live, func(x *modelActor) bool { return x == a })
	}
}

func (m *model) fail(a *modelActor) {
	if a.failures++; a.policy.On != actors.Restart || a.failures > a.policy.Restarts {
		if m.stop(a); a.parent != nil && a.policy.On != actors.Stop {
			m.fail(a.parent)
		}
		return
	}
	group := []*modelActor{a}
	if a.parent != nil && a.parent.policy.Children != actors.OneForOne {
		group = slices.Clone(a.parent.live)
		if a.parent.policy.Children == actors.RestForOne {
			group = group[slices.Index(group, a):]
		}
	}
	for _, x := range slices.Backward(group) {
		if x.policy.On == actors.Stop {
			m.stop(x)
		} else {
			m.endInstance(x)
		}
	}
	for _, x := range group {
		if !x.isGone && !m.start(x) {
			m.fail(x)
			return
		}
	}
}

func (a *modelActor) all() []*modelActor {
	all := []*modelActor{a}
	for _, child := range a.live {
		all = append(all, child.all()...)
	}
	return all
}

// TestRandomTreesFollowModel makes one thing after the other go wrong in random trees, and compares the order of starts and
// stops with the model.
func TestRandomTreesFollowModel(t *testing.T) {
	forTrees(t, func(tr *troupe, rnd *rand.Rand, r role) {
		m, root := &model{refusals: map[string]int{}}, &modelActor{role: r, path: "r"}
		tr.mustSpawn(r)
		m.start(root)
		for step := 0; step < 20 && !root.isGone && !tr.Failed(); step++ {
			all := root.all()
			pick := func() *modelActor { return all[rnd.IntN(len(all))] }
			m.log = nil
			if other := pick().path; rnd.IntN(4) == 0 {
				m.refusals[other]++
				tr.refusals[other]++
			}
			tr.endings[pick().path] = []string{"", "panic", "exit", "second", "hang"}[rnd.IntN(5)]
			a := pick()
			act := tr.act(rnd, m, a)
			time.Sleep(10 * time.Minute)
			if got, want := tr.takeLog(), strings.Join(m.log, " "); got != want {
				tr.Errorf("step %d, %s of %s:\n got %s\nwant %s", step, act, a.path, got, want)
			}
		}
	})
}

// act does something to a, and to its model.
func (tr *troupe) act(rnd *rand.Rand, m *model, a *modelActor) string {
	act := []string{"panic", "panic", "exit", "go panic", "timer", "stop", "Stop", "Restart"}[rnd.IntN(8)]
	switch act {
	case "Stop":
		_ = vat.Stop(tr.Context(), tr.vat, tr.ref(a.path), nil)
		m.stop(a)
	case "stop":
		_, _ = tr.tell(a.path, act)
		m.stop(a)
	case "Restart":
		_ = vat.Restart(tr.Context(), tr.vat, tr.ref(a.path))
		if m.endInstance(a); !m.start(a) {
			m.fail(a)
		}
	case "timer":
		_, _ = tr.puppet(a.path).self.After(time.Second, func(context.Context) { panic("in a timer") })
		m.fail(a)
	default:
		_, _ = tr.tell(a.path, act)
		m.fail(a)
	}
	return act
}

// TestRandomTreesUnderFire makes many things go wrong at once. Every call is answered, every instance is shut down once, and
// nothing is left.
func TestRandomTreesUnderFire(t *testing.T) {
	longtests.Slow(t)
	longtests.Extra(t)
	scripts := []string{"", "", "", "panic", "exit", "go panic", "go wait", "second", "second panic", "hang", "go hang", "stop", "stop panic"}
	forTrees(t, func(tr *troupe, rnd *rand.Rand, r role) {
		r.policy.Restarts = 100
		tr.mustSpawn(r)
		var paths []string
		for path := range tr.puppets {
			paths = append(paths, path)
		}
		slices.Sort(paths)
		before := len(paths)
		var calls sync.WaitGroup
		for i := range 60 {
			path, script, kind := paths[rnd.IntN(len(paths))], scripts[rnd.IntN(len(scripts))], rnd.IntN(10)
			if path == "r" && strings.Contains(script, "stop") {
				continue
			}
			calls.Go(func() { tr.fire(path, script, kind, i) })
			time.Sleep([]time.Duration{0, 0, 0, time.Millisecond, time.Second}[rnd.IntN(5)])
		}
		time.Sleep(time.Minute)
		_ = vat.Stop(tr.Context(), tr.vat, tr.ref("r"), nil)
		calls.Wait()
		time.Sleep(10 * time.Minute)
		tr.mu.Lock()
		defer tr.mu.Unlock()
		if tr.constructed != tr.shutDown || tr.constructed < before {
			tr.Errorf("%d instances were constructed, and %d shut down", tr.constructed, tr.shutDown)
		}
	})
}

func (tr *troupe) fire(path, script string, kind, serial int) {
	self := tr.puppet(path).self
	switch kind {
	case 0:
		_ = vat.Restart(tr.Context(), tr.vat, tr.ref(path))
	case 1:
		_, _ = tr.spawn(self, role{name: fmt.Sprint("extra", serial)})
	case 2:
		_, _ = self.Every(time.Second, func(context.Context) { tr.note("tick") })
	case 3:
		tr.mu.Lock()
		tr.refusals[path]++
		tr.endings[path] = script
		if strings.ContainsAny(script, " ") {
			tr.endings[path] = "hang"
		}
		tr.mu.Unlock()
	default:
		_, _ = tr.tell(path, script)
	}
}
