package sim

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/vatwork/vatwork/internal/base/syncutil/pool"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// A dispatcher runs functions in a random order: each gets its own random moment in the near
// future. The time is fake. It only passes while all goroutines wait.
type dispatcher struct {
	mu    sync.Mutex
	rand  *rand.Rand
	start time.Time
	taken map[time.Duration]bool // moments since start
	near  time.Duration          // how far in the future moments are, at most

	runners pool.Runners
}

func newDispatcher(seed uint64) *dispatcher {
	r := rand.New(rand.NewPCG(seed, 3))
	near := []time.Duration{2, 20, 200}[r.IntN(3)] * time.Microsecond
	return &dispatcher{rand: r, start: time.Now(), taken: map[time.Duration]bool{}, near: near}
}

// Schedule implements turns.Scheduler.
func (d *dispatcher) Schedule(f func()) {
	d.mu.Lock()
	soon := time.Duration(d.rand.Int64N(int64(d.near)))
	d.mu.Unlock()
	at := d.moment(soon)
	time.AfterFunc(at-time.Since(d.start), func() {
		d.pass(at)
		d.runners.Go(f)
	})
}

// end ends the goroutines of the dispatcher.
func (d *dispatcher) end() { d.runners.End() }

// sleep pauses the caller for about wait, or until hurry is closed. No other goroutine wakes at the
// same moment.
func (d *dispatcher) sleep(wait time.Duration, hurry <-chan struct{}) {
	at := d.moment(wait)
	defer d.pass(at)
	select {
	case <-time.After(at - time.Since(d.start)):
	case <-hurry:
	}
}

// moment reserves the first moment after wait that nobody else has reserved.
func (d *dispatcher) moment(wait time.Duration) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	at := time.Since(d.start) + wait + 1
	for d.taken[at] {
		at++
	}
	d.taken[at] = true
	return at
}

func (d *dispatcher) pass(at time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.taken, at)
}

// An orderedNetwork is a turns.Scheduler, so its vat leaves its turns to the dispatcher.
type orderedNetwork struct {
	transport.Network
	*dispatcher
}

var _ turns.Scheduler = orderedNetwork{}
