package sim

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3/std/capnp/rpc"

	"github.com/vatwork/vatwork/vat"
)

// TestStops stops random entries at random moments. No link is cut, so no session may end.
func TestStops(t *testing.T) {
	for _, seed := range chosenSeeds(t) {
		p := newPlan(seed)
		p.stops, p.trouble = true, min(p.trouble, calls)
		t.Run(fmt.Sprint(seed), func(t *testing.T) { runSeed(t, p) })
	}
}

// stopEntries stops entries through the actor system. Rare states are chosen as often as common ones.
func (w *world) stopEntries(end <-chan struct{}) {
	r := rand.New(rand.NewPCG(w.plan.seed, 8))
	for {
		w.dispatcher.sleep(time.Duration(1+r.IntN(1500))*time.Microsecond, end)
		select {
		case <-end:
			return
		default:
		}
		v := w.members[r.IntN(len(w.members))].now()
		byState := map[string][]string{}
		for _, session := range v.Tree().Children {
			for _, n := range session.Children {
				if state, _, _ := strings.Cut(n.Kind+" "+n.State, ","); session.Kind == "session" && n.Kind != "transport" {
					byState[state] = append(byState[state], session.Name+"/"+n.Name)
				}
			}
		}
		if len(byState) == 0 {
			continue
		}
		paths := byState[slices.Sorted(maps.Keys(byState))[r.IntN(len(byState))]]
		w.oracle.mu.Lock()
		w.oracle.stops++
		w.oracle.mu.Unlock()
		if path := paths[r.IntN(len(paths))]; v.ActorSystem().Root.StopFuture(v.PID(path)).Wait() != nil {
			w.fail("the watcher of %s was not told of its end", path)
		}
	}
}

func (m *member) checkNoAbort(e vat.TapEvent) {
	if e.Message.Which() == rpc.Message_Which_abort && !m.w.isClosing.Load() {
		m.w.fail("a session has ended: %s", line(m.name, e))
	}
}
