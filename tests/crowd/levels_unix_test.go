//go:build unix

package crowd

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/vat"
)

// A level is what a process holds after a garbage collection.
type level struct {
	Heap, Stacks            int64 // bytes
	Goroutines, Descriptors int
	PeakGoroutines          int64
	Sessions, Entries       int // of its vats, and their tables
}

func (l level) String() string {
	heap := fmt.Sprintf("heap %.1f MB", float64(l.Heap)/1e6)
	if l.Goroutines == 0 { // Node.js
		return heap
	}
	return fmt.Sprintf("%s, %d goroutines (peak %d), %d descriptors, %d sessions, %d table entries",
		heap, l.Goroutines, l.PeakGoroutines, l.Descriptors, l.Sessions, l.Entries)
}

// goroutineBytes is the heap that stays for each goroutine of a process's peak. Go never frees its descriptor of 480 bytes, and
// goroutine.Local keeps a slot for that.
const goroutineBytes = 600

// ownHeap returns the heap without that memory.
func (l level) ownHeap() int64 { return l.Heap - goroutineBytes*l.PeakGoroutines }

var peakGoroutines atomic.Int64

func samplePeak() {
	for range time.Tick(20 * time.Millisecond) {
		peakGoroutines.Store(max(peakGoroutines.Load(), int64(runtime.NumGoroutine())))
	}
}

// measure returns this process's level. Unless prefix is empty, it also writes profiles there.
func measure(prefix string, vats ...*vat.Vat) (level, error) {
	runtime.GC()
	runtime.GC() // A sync.Pool outlasts one collection.
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	descriptors, err := os.ReadDir("/dev/fd")
	l := level{Heap: int64(memory.HeapAlloc), Stacks: int64(memory.StackInuse), Goroutines: runtime.NumGoroutine(), Descriptors: len(descriptors)}
	l.PeakGoroutines = peakGoroutines.Load()
	for _, v := range vats {
		t := v.Tables()
		l.Sessions += len(v.Sessions())
		l.Entries += t.Questions + t.Answers + t.Imports + t.Exports + t.Embargoes + t.Provisions + t.Promises
	}
	if prefix != "" {
		for _, name := range []string{"heap", "goroutine"} {
			var profile bytes.Buffer
			err = errors.Join(err, pprof.Lookup(name).WriteTo(&profile, 0), os.WriteFile(prefix+"."+name, profile.Bytes(), 0o600))
		}
	}
	return l, err
}

func (p *process) level() level { return p.ask(request{Do: "level"}).Level }

// logLevel logs a process's level, and with -keep saves its profiles.
func (c *cluster) logLevel(p *process, when string) level {
	q := request{Do: "level"}
	if *keep != "" {
		q.Profile = filepath.Join(c.logs, p.name+time.Now().Format("-150405"))
	}
	l := p.ask(q).Level
	c.logf("%s %s: %v", p.name, when, l)
	return l
}

// memory returns the heaps and stacks of all nodes, in bytes.
func (c *cluster) memory() (sum int64) {
	for _, node := range c.nodes {
		l := node.level()
		sum += l.Heap + l.Stacks
	}
	return sum
}

// awaitLevel waits until a process that the crowd has left is back at an earlier level, except for its memory.
func (c *cluster) awaitLevel(p *process, earlier level) level {
	const margin = 30 // for pools of goroutines and of database connections
	for deadline := time.Now().Add(patience); ; time.Sleep(5 * time.Second) {
		l := p.level()
		excess := max(l.Goroutines-earlier.Goroutines, l.Descriptors-earlier.Descriptors, l.Entries-earlier.Entries)
		if excess <= margin && l.Sessions < len(nodeNames) {
			break
		}
		if time.Now().After(deadline) {
			c.t.Errorf("%s stays at %v; before the crowd, it had %v", p.name, l, earlier)
			break
		}
	}
	return c.logLevel(p, "after the crowd")
}
