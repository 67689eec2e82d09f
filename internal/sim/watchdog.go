package sim

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/base/osutil/machine"
)

// Limits in real time. They are variables for tests.
var (
	lookEvery = 250 * time.Millisecond
	maxFrozen = 5 * time.Second // while the clock stands still, and all goroutines are blocked
	maxBusy   = time.Minute     // while the clock stands still, and goroutines run
)

// Limits in virtual time.
const (
	beatEvery   = time.Second
	sampleEvery = 10 * time.Minute
	maxWait     = time.Hour // of the test's goroutine in one place, except in time.Sleep
)

// usersOfRealIO counts the running tests that have called AwaitRealIO.
var usersOfRealIO atomic.Int32

// AwaitRealIO lets simulations use a real server until the test ends. A goroutine that waits for a real socket then counts as running.
func AwaitRealIO(t *testing.T) {
	usersOfRealIO.Add(1)
	t.Cleanup(func() { usersOfRealIO.Add(-1) })
}

// A watchdog explains why a bubble is stuck. Either its clock stands still, which only a goroutine outside can notice,
// or the clock races on, driven by gossip, while the test waits for something that never happens.
type watchdog struct {
	inside  atomic.Pointer[inside] // nil until the bubble has started
	elapsed atomic.Int64           // virtual time

	// These channels belong to no bubble.
	verdict chan string
	never   chan struct{}
}

type inside struct {
	world        *World
	bubble, test string // IDs of the bubble, and of the test's goroutine
}

func newWatchdog() *watchdog {
	return &watchdog{verdict: make(chan string, 1), never: make(chan struct{})}
}

func (d *watchdog) bubble() string { return d.inside.Load().bubble }

// start is called by the test's goroutine in the bubble.
func (d *watchdog) start(w *World) (stop func()) {
	in := &inside{w, machine.Bubble(), currentGoroutine()}
	d.inside.Store(in)
	stopped := make(chan struct{})
	go func() {
		beats := time.NewTicker(beatEvery)
		defer beats.Stop()
		var waiting wait
		for {
			select {
			case <-beats.C:
			case <-stopped:
				return
			}
			elapsed := time.Since(w.began)
			d.elapsed.Store(int64(elapsed))
			if elapsed%sampleEvery != 0 {
				continue
			}
			if problem := waiting.sample(in); problem != "" {
				d.verdict <- problem
				<-d.never // stops the clock for good
			}
		}
	}()
	return func() { close(stopped) }
}

// A wait is where the test's goroutine was in the latest samples.
type wait struct {
	place string
	notes uint64 // While faults are being injected, the test is making progress.
	since time.Time

	wakeups int // of the goroutine, which may be in a loop
}

func (w *wait) sample(in *inside) (problem string) {
	all := goroutinesOf(in.bubble)
	i := slices.IndexFunc(all, func(g goroutine) bool { return g.id == in.test })
	if i < 0 || all[i].isSleeping() || all[i].isActive() {
		w.place = ""
		return ""
	}
	now := wait{all[i].frames(), in.world.notes.Load(), w.since, countWakeups()}
	if now != *w {
		now.since = time.Now()
		*w = now
	} else if time.Since(w.since) >= maxWait {
		return fmt.Sprintf("the test has been waiting for over %v of virtual time. If that is intended, pass the time with time.Sleep:\n\n%s",
			maxWait, describe(all[i:i+1]))
	}
	return ""
}

// watch runs outside of the bubble. It returns the value from ended, or why none will come.
func (d *watchdog) watch(t *testing.T, ended <-chan string) (problem string) {
	looks := time.NewTicker(lookEvery)
	defer looks.Stop()
	deadline, hasDeadline := t.Deadline()
	var last [2]uint64
	var still, inspected time.Duration // counted in looks, so that a paused process isn't blamed
	wasBlocked := false
	for problem == "" {
		select {
		case problem = <-ended:
			return problem
		case problem = <-d.verdict:
			continue
		case <-looks.C:
		}
		in := d.inside.Load()
		if in == nil {
			continue
		}
		if now := [2]uint64{uint64(d.elapsed.Load()), in.world.Network.Events()}; now != last {
			last, still, inspected, wasBlocked = now, 0, 0, false
		} else {
			still += lookEvery
		}
		// Reading the stacks stops the world. Done often, it would keep a large, busy bubble from moving on.
		if still-inspected >= maxFrozen/2 {
			all := goroutinesOf(in.bubble)
			isBlocked := !slices.ContainsFunc(all, func(g goroutine) bool { return g.isActive() || g.isInIO() && usersOfRealIO.Load() > 0 })
			if isBlocked && wasBlocked || still >= maxBusy {
				problem = explainStandstill(all)
			}
			inspected, wasBlocked = still, isBlocked
		}
		if hasDeadline && problem == "" && time.Until(deadline) < 4*lookEvery {
			test := slices.DeleteFunc(goroutinesOf(in.bubble), func(g goroutine) bool { return g.id != in.test })
			problem = "the timeout of go test is about to expire. The test is here:\n\n" + describe(test)
		}
	}
	d.inside.Load().world.Mute()
	return fmt.Sprintf("at %v of virtual time, %s", time.Duration(d.elapsed.Load()), problem)
}

// explainStandstill names the goroutines that keep the clock from moving.
func explainStandstill(all []goroutine) string {
	for _, cause := range []struct {
		applies func(goroutine) bool
		text    string
	}{
		{goroutine.isActive, "a goroutine keeps running, or is in a system call. Computing takes no virtual time, so a loop that polls or retries must sleep"},
		{goroutine.isInIO, "a goroutine waits for a real socket or pipe. Only Vatwork's sockets are simulated: replace other servers and clients with fakes in memory"},
		{goroutine.isInLock, "a goroutine waits for a mutex. Its holder is probably sleeping or in a call: unlock it first, or use a channel as the lock"},
		{goroutine.holdsClock, "a goroutine waits for a channel or WaitGroup that was made outside of the simulation: create it inside"},
	} {
		if found := slices.DeleteFunc(slices.Clone(all), func(g goroutine) bool { return !cause.applies(g) }); len(found) > 0 {
			return "the clock has stopped, because " + cause.text + ".\n\n" + describe(found)
		}
	}
	return "the clock has stopped, because timers keep firing without delay.\n\n" + describe(all)
}
