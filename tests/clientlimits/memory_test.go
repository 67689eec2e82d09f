package clientlimits

import (
	"fmt"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/nodetest"
)

// TestFullMemoryKeepsSessions lets busy clients fill a node's memory, each within its limits. Another peer then adds table entries
// in each way. Its calls are refused, but it keeps its session, and so its references.
func TestFullMemoryKeepsSessions(t *testing.T) {
	const n = 3000
	for name, add := range map[string]func(t *testing.T, x Box) error{
		"exports": func(t *testing.T, x Box) (err error) {
			for i := 0; i < n && err == nil; i++ {
				made := x.Make(t.Context(), 0, nil)
				t.Cleanup(made.Release)
				err = made.Resolve(t.Context())
			}
			return err
		},
		"imports": func(t *testing.T, x Box) (err error) {
			for i := 0; i < n && err == nil; i++ {
				err = x.Keep(t.Context(), NewBox(newBox(0)))
			}
			return err
		},
		"answers": func(t *testing.T, x Box) (err error) {
			var all []Box
			for range n {
				all = append(all, x.Make(t.Context(), 1000, nil))
				t.Cleanup(all[len(all)-1].Release)
			}
			for _, made := range all {
				err = made.Resolve(t.Context())
			}
			return err
		},
	} {
		for _, peer := range []string{"member", "client"} {
			t.Run(name+" of a "+peer, func(t *testing.T) {
				nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
					node := sim.Start("node", func(c *vatwork.Config) { c.Limits.PeerBytes = 8 * mib })
					check(t, vatwork.Publish(t.Context(), node, "box", NewBox(newBox(0))))
					lookup := func(at vatwork.Finder) Box {
						x, err := vatwork.Lookup[Box](t.Context(), at, "box")
						check(t, err)
						return x
					}
					var x Box
					if peer == "member" {
						x = lookup(sim.Start("member"))
					} else {
						x = lookup(sim.Dial("client"))
					}
					own := makeBoxes(t, x, 1)[0]
					for i := range 4 {
						busy := lookup(sim.Dial(fmt.Sprint("busy", i)))
						for range 80 {
							defer busy.Make(t.Context(), 20_000, make([]byte, 50<<10)).Release()
						}
						time.Sleep(100 * time.Millisecond)
					}
					if err := add(t, x); !exc.IsType(err, exc.Overloaded) {
						t.Errorf("the last call = %v, want overloaded", err)
					}
					time.Sleep(30 * time.Second)
					check(t, own.Put(t.Context(), nil))
				})
			})
		}
	}
}
