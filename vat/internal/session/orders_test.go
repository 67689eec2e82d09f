package session

import (
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

var (
	allOrders = flag.Bool("orders", false, "search the long worlds, too")
	maxStates = flag.Int("states", 20e6, "give up a search after so many states; each takes some 40 bytes")
)

// faultsToTry returns the faults in quick and, with -orders, those in long.
func faultsToTry(quick, long string) []string {
	if *allOrders {
		quick += " " + long
	}
	return strings.Fields(quick)
}

// TestEveryOrder checks the plans in every order of their steps. With -v it prints the numbers of docs/handoff.md.
func TestEveryOrder(t *testing.T) {
	for _, p := range plans {
		for _, fault := range faultsToTry(p.quick, p.long) {
			t.Run(p.name+"/"+fault, func(t *testing.T) {
				t.Parallel()
				checkOrders(t, newSearch(p, fault))
			})
		}
	}
}

func checkOrders(t *testing.T, s *search) {
	hasFault := false
	s.onEnd = func(w worldState) { hasFault = hasFault || w.fault != noFault }
	orders, err := s.run()
	if err != nil {
		t.Fatal(err)
	}
	if hasFault != (s.faults != noFault) {
		t.Error("the fault never happens")
	}
	if err := s.checkMerges(); err != nil {
		t.Error(err)
	}
	t.Logf("%s: %.2g orders, %d states, %d states of single vats", t.Name(), orders, len(s.orders), len(s.locals))
}

// TestReductionsMissNothing compares the search with one that follows every interleaving to its end.
func TestReductionsMissNothing(t *testing.T) {
	tiny := plan{
		knows: "ab bc", connected: "ac", script: []string{"a: b.foo(); drop b"}, methods: map[string]string{"foo": "tail c.bar()"},
		arrive: []string{"b: foo", "c: bar"},
	}
	for _, f := range faultsToTry("none ab crash", "bc ac") {
		// Without merges, a vat's state stands for its history. Histories don't show when the fault has happened relative
		// to steps that need an idle world.
		type class struct {
			histories [maxVats]*vatState
			kinds     uint64
		}
		full, classes := newSearch(tiny, f), map[class]bool{}
		full.commute, full.merge = false, false
		wantEnds := map[[maxVats]fingerprint]bool{}
		full.onEnd = func(w worldState) {
			c := class{histories: w.vats}
			for _, x := range full.path {
				if k := x.event.kind; k == releasesAll || k == timesOut || k == losesPeer || k == outlivesBob {
					c.kinds = c.kinds<<4 | uint64(k)
				}
			}
			if !classes[c] {
				classes[c], wantEnds[w.prints()] = true, true
			}
		}
		interleavings, err := full.run()
		if err != nil {
			t.Fatal(err)
		}
		s, ends := newSearch(tiny, f), map[[maxVats]fingerprint]bool{}
		s.onEnd = func(w worldState) { ends[w.prints()] = true }
		orders, err := s.run()
		t.Logf("%.0f interleavings, %d orders, %d ends, %d states of single vats", interleavings, len(classes), len(wantEnds), len(full.locals))
		if err != nil || int(orders) != len(classes) || !maps.Equal(ends, wantEnds) || len(s.locals) != len(full.locals) {
			t.Errorf("with reductions: %.0f orders, %d ends, %d states of single vats, error %v", orders, len(ends), len(s.locals), err)
		}
	}
}

func (w *worldState) prints() (all [maxVats]fingerprint) {
	for i, v := range w.vats {
		if v != nil {
			all[i] = v.print
		}
	}
	return all
}

// checkBypass checks that a doesn't need b if only methods keep the world from being idle.
func (s *search) checkBypass(w *worldState, due []step) {
	if s.faults == bobCrashes && w.fault == noFault && w.vats[alice].needsBob && !slices.ContainsFunc(due, func(x step) bool { return x.event.kind != resumes }) {
		panic("a still depends on b")
	}
}

// checkCalls checks the calls of an idle world, before the applications release their references.
func (s *search) checkCalls(w *worldState) {
	mayFail := w.fault == oneCut // b crashes only when it is not needed
	for i, v := range s.survivors(w) {
		switch {
		case len(v.waiting) > 0:
			panic(fmt.Sprint("calls never end: ", v.waiting))
		case !mayFail && !v.hasActed:
			panic(vatName(i) + " can't finish its script")
		case !mayFail && v.unresolved != "":
			panic(fmt.Sprintf("%s's reference %s never resolves", vatName(i), v.unresolved))
		case !mayFail:
			for name, result := range v.outcomes {
				if result == callDisconnected {
					panic(name + " fails, although no connection that it needs was lost")
				}
			}
		}
	}
}

// checkEnd checks a world in which nothing is left to do.
func (s *search) checkEnd(w *worldState) {
	for i, v := range s.survivors(w) {
		var listed []string
		for _, line := range s.plan.arrive {
			if vat, calls, _ := strings.Cut(line, ": "); vat == vatName(i) {
				listed = append(listed, s.checkArrivals(w, v, strings.Fields(calls))...)
			}
		}
		for _, name := range v.arrived {
			if !slices.Contains(listed, name) {
				panic(fmt.Sprintf("%s arrives at the wrong vat, %s", name, vatName(i)))
			}
		}
		if v.left != "" {
			panic(vatName(i) + ": " + v.left)
		}
	}
}

// checkArrivals checks that v has got calls in this order, and returns their names.
func (s *search) checkArrivals(w *worldState, v *vatState, calls []string) (names []string) {
	last, lost := -1, ""
	for _, call := range calls {
		name, isOptional := strings.CutSuffix(call, "?")
		names = append(names, name)
		switch at := slices.Index(v.arrived, name); {
		case at < 0 && isOptional:
		case at < 0 && w.fault != oneCut:
			panic(name + " never arrives")
		case at < 0:
			lost = name
		case at < last:
			panic(fmt.Sprintf("%s overtakes %s", name, v.arrived[last]))
		case lost != "":
			panic(fmt.Sprintf("%s arrives, although %s was lost", name, lost))
		default:
			last = at
		}
	}
	return names
}
