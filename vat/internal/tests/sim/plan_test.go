package sim

import "math/rand/v2"

// A trouble says which faults are injected. Each one includes those before it.
type trouble int

const (
	none   trouble = iota // links are held for a while; no call may be lost
	calls                 // calls are canceled, fail or panic; other calls are not affected
	breaks                // promises break, links are cut, vats crash and come back
)

// plan has the settings of a run, which come from its seed.
type plan struct {
	seed    uint64
	vats    int
	drivers int // of each vat
	steps   int // of each driver
	trouble trouble
	free    bool // turns run as in production, not in the order of the seed
	native  bool // some objects are servers of go-capnp, and not made by Spawn
	early   bool // methods return early
	level1  int  // number of vats without the feature handoff
	fronts  bool // some objects are fronts
	forward bool // vats forward calls on their promises
	old     bool // vats ask peers to run canceled calls, too
	stops   bool // random entries are stopped; only in TestStops
}

func newPlan(seed uint64) plan {
	r := rand.New(rand.NewPCG(seed, 0))
	p := plan{
		seed:    seed,
		vats:    3 + r.IntN(4),
		drivers: 1 + r.IntN(3),
		trouble: trouble(r.IntN(3)),
		free:    r.IntN(4) == 0,
		early:   r.IntN(2) == 0,
	}
	p.steps = 6 + r.IntN(100/(p.vats*p.drivers))
	p.native = r.IntN(3) == 0 && p.trouble < breaks
	if r.IntN(4) == 0 {
		p.level1 = 1 + r.IntN(2)
	}
	if r.IntN(10) == 0 {
		p.steps *= 6 // some bugs show only in long runs
	}
	p.fronts = r.IntN(2) == 0 // drawn last, so that fronts do not change the rest of the plan
	p.forward = r.IntN(3) == 0
	p.old = r.IntN(3) == 0
	return p
}
