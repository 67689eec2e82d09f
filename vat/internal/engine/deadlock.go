package engine

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/internal/redact"
)

// Deadlocks are found by edge chasing. When a method has kept calls waiting for a whole look of the busyWatch, its
// object sends a probe along the wait-for graph (waits.go), to other vats too (follow.go). If the probe reaches a call
// in the same object's queue, that call fails. It has not begun, so it has had no effect.
//
// Every blocked object of a cycle sends probes. To fail only one call, each has a random rank, and a probe ends at the
// queue of an object with a higher one.
//
// Each edge is checked again when the probe returns. An edge that has disappeared never comes back, so all of them
// existed at the moment when the probe closed the cycle.

// Deadlock is the error code of the call that fails: see vat.Deadlock.
const Deadlock = "deadlock"

const (
	maxCycle    = 1024    // methods in a deadlock cycle; beyond: it isn't detected
	maxBranches = 1 << 12 // calls that a vat's deadlock probes follow at a time; beyond: the rest wait for a later probe
	maxVisits   = 1 << 16 // methods that a vat remembers as visited by such a probe; beyond: the set is cleared
	maxSteps    = 16      // methods named in a deadlock error; beyond: the rest are omitted

	probeTimeout = 3 * time.Second // how long a deadlock probe waits for another vat; beyond: a later probe tries again
)

// A probe is one search for a cycle.
type probe struct {
	id    uint64 // random
	rank  uint64 // of the object that has sent it
	depth uint16 // methods that it has passed
}

// A cycle is the part of a deadlock from some point to the call that closes it.
type cycle struct {
	steps  []string // the methods, for people
	victim uint32   // index in detector.victims
}

// after returns c with one more step at its start.
func (c cycle) after(step string) *cycle {
	c.steps = slices.Concat([]string{step}, c.steps[:min(len(c.steps), maxSteps)])
	return &c
}

// A detector has the state of all probes in a vat.
type detector struct {
	branches atomic.Int32
	found    atomic.Uint64

	mu      sync.Mutex             // guards what follows
	victims map[uint64][]*Incoming // of this vat's running probes: the calls in the queue of their object that they have reached
	visited map[visit]struct{}     // nil while no probe is recent
	blocked map[*binding]struct{}  // plain objects whose method keeps calls waiting: see ActiveOnPlain
}

type visit struct {
	probe  uint64
	method *Incoming
}

// Deadlocks returns how many deadlocks this vat has broken.
func (e *Engine) Deadlocks() uint64 { return e.detector.found.Load() }

// BreakDeadlocks implements busyQueue.
func (b *busyObject) BreakDeadlocks(rank uint64) {
	for (*binding)(b).breakDeadlock(rank) {
	}
}

// breakDeadlock sends one probe, and reports whether it has failed a call.
func (b *binding) breakDeadlock(rank uint64) bool {
	e, holder := b.e, b.holder()
	if holder == nil || len(holder.awaitedCalls()) == 0 {
		return false
	}
	p := probe{id: rand.Uint64(), rank: rank}
	e.detector.begin(p.id)
	found := e.followMethod(p, holder)
	victims := e.detector.end(p.id)
	if found == nil || int64(found.victim) >= int64(len(victims)) || b.holder() != holder {
		return false
	}
	victim := victims[found.victim]
	if !victim.stage.move(waiting, dropped) && !victim.stage.move(mustBegin, dropped) {
		return false
	}
	if len(found.steps) > maxSteps {
		found.steps = append(found.steps[:maxSteps], "...")
	}
	text := strings.Join(append(found.steps, b.shortName()), " -> ")
	e.detector.found.Add(1)
	e.Logger.Warn("deadlock: one call of the cycle fails. A method must call Go before it waits for a call that can lead back to its object",
		"cycle", text)
	if e.Describe == nil && e.Connections != nil { // The vat hides its methods.
		text = "the log of the object's vat has the cycle"
	}
	victim.drop(fmt.Errorf("%w: %w", deadlockCode{}, redact.Error(errors.New(text))))
	return true
}

type deadlockCode struct{}

func (deadlockCode) Error() string                    { return Deadlock }
func (deadlockCode) Detail() (id uint64, data []byte) { return redact.CodeID, []byte(Deadlock) }

// followMethod follows all calls that m waits for at once, and returns the first cycle, or nil.
func (e *Engine) followMethod(p probe, m *Incoming) *cycle {
	calls := m.awaitedCalls()
	if p.depth++; len(calls) == 0 || p.depth > maxCycle || !e.detector.visit(p.id, m) {
		return nil
	}
	results := make(chan *cycle, len(calls))
	for _, c := range calls {
		if !e.detector.branch(func() { results <- c.e.followCall(p, c.place) }) {
			results <- nil
		}
	}
	for range calls {
		if found := <-results; found != nil {
			return found.after(m.step())
		}
	}
	return nil
}

// followCall follows a call, which locate finds in a turn.
func (e *Engine) followCall(p probe, locate func() place) (found *cycle) {
	var at, now place
	var hop *hop
	e.Loop.Run(func() {
		if at = locate(); at.CanFollow() {
			hop = e.sendProbe(p, at.Place)
		}
	})
	switch {
	case hop != nil:
		found = hop.await()
	case at.at != nil && at.at.isQueued():
		found = e.followQueued(p, at.at)
	case at.at != nil:
		found = e.followMethod(p, at.at)
	}
	if found == nil {
		return nil
	}
	if e.Loop.Run(func() { now = locate() }); now != at {
		return nil
	}
	return found
}

// followQueued follows a call that waits for its object's turn.
func (e *Engine) followQueued(p probe, m *Incoming) *cycle {
	q := m.binding.object
	holder, w := q.holder(), q.watch.Load()
	switch {
	case holder == nil || w == nil || w.rank > p.rank:
		return nil
	case w.rank == p.rank:
		return w.q.(*busyObject).e.detector.close(p.id, m) // The object may be in several vats.
	}
	if found := e.followMethod(p, holder); q.holder() == holder && m.isQueued() {
		return found
	}
	return nil
}

// step names the method of m for the text of a cycle.
func (m *Incoming) step() string {
	method, b := m.method(), m.at()
	name := method.MethodName
	if name == "" {
		name = fmt.Sprint("@", method.MethodID)
	}
	if b.e.VatName == "" {
		return b.shortName() + "." + name
	}
	return fmt.Sprintf("%s.%s (node %s)", b.shortName(), name, b.e.VatName)
}

func (o *object) shortName() string { return strings.TrimPrefix(o.Name(), "object/") }

func (d *detector) begin(id uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.victims == nil {
		d.victims = map[uint64][]*Incoming{}
	}
	d.victims[id] = nil
}

// close records that a probe of this vat has come back to its object, by way of m. It returns nil if the probe is over.
func (d *detector) close(id uint64, m *Incoming) *cycle {
	d.mu.Lock()
	defer d.mu.Unlock()
	earlier, isRunning := d.victims[id]
	if !isRunning || len(earlier) == maxBranches {
		return nil
	}
	d.victims[id] = append(earlier, m)
	return &cycle{victim: uint32(len(earlier))}
}

func (d *detector) end(id uint64) []*Incoming {
	d.mu.Lock()
	defer d.mu.Unlock()
	victims := d.victims[id]
	delete(d.victims, id)
	return victims
}

// visit reports whether a probe has reached m for the first time. Otherwise probes would multiply where paths join.
func (d *detector) visit(id uint64, m *Incoming) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.visited == nil {
		d.visited = map[visit]struct{}{}
		time.AfterFunc(probeTimeout, d.forgetVisits)
	} else if len(d.visited) == maxVisits {
		clear(d.visited)
	}
	_, isKnown := d.visited[visit{id, m}]
	d.visited[visit{id, m}] = struct{}{}
	return !isKnown
}

func (d *detector) forgetVisits() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.visited = nil
}

// branch runs f on a new goroutine, unless there are too many.
func (d *detector) branch(f func()) bool {
	if d.branches.Add(1) > maxBranches {
		d.branches.Add(-1)
		return false
	}
	go func() {
		defer d.branches.Add(-1)
		f()
	}()
	return true
}
