package dashboard

import (
	"context"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"sync"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/node/dashboard/format"
	"github.com/vatwork/vatwork/vat"
)

// calls adds up the calls on the objects of the vat, by object and by method.
type calls struct {
	mu               sync.Mutex // guards what follows
	objects, methods map[string]*count
	panics           []vat.PanicEvent     // the latest first
	names            map[[2]uint64]string // of methods, by interface id and method id: an object that has just panicked does not know them for a moment
}

// Calls beyond these limits count for an entry without a name.
const (
	maxObjects = 1 << 18
	maxMethods = 1 << 10
)

// A count has the number and duration of the calls on an object, or of a method.
type count struct {
	Name          string
	Calls, Errors uint64
	Took          time.Duration // total
	Rate          float64       // recent calls a second
	LastError     string        // of a method

	before uint64   // Calls at the last tick
	took   []uint32 // of a method: a histogram of durations, with four counters for each power of two nanoseconds
}

// Mean returns the average duration of a call.
func (c count) Mean() time.Duration { return c.Took / time.Duration(max(1, c.Calls)) }

// reset forgets all calls, but no panics. It must come before the first add.
func (c *calls) reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.objects, c.methods, c.names = map[string]*count{}, map[string]*count{}, map[[2]uint64]string{}
}

func (c *calls) add(e vat.CallEvent) {
	if errors.Is(e.Err, context.Canceled) { // as when a subscriber leaves
		e.Err = nil
	}
	name, id := methodName(e.Method), [2]uint64{e.Method.InterfaceID, uint64(e.Method.MethodID)}
	c.mu.Lock()
	defer c.mu.Unlock()
	if known := c.names[id]; e.Method.MethodName == "" && known != "" {
		name = known
	} else if known == "" && len(c.names) < maxMethods {
		c.names[id] = name
	}
	if e.Object != "" {
		add(c.objects, e.Object, maxObjects, e)
	}
	m := add(c.methods, name, maxMethods, e)
	if m.took == nil {
		m.took = make([]uint32, 4*40)
	}
	m.took[min(bucketOf(e.Took), len(m.took)-1)]++
	if e.Err != nil {
		m.LastError = format.Cut(e.Err.Error())
	}
}

// add adds a call to the entry of a name, and returns the entry. If the name is new and there are already max entries, it is the one
// without a name.
func add(all map[string]*count, name string, max int, e vat.CallEvent) *count {
	if all[name] == nil && len(all) >= max {
		name = ""
	}
	c := all[name]
	if c == nil {
		c = &count{Name: name}
		all[name] = c
	}
	c.Calls++
	c.Took += e.Took
	if e.Err != nil {
		c.Errors++
	}
	return c
}

// tick updates the rates after some seconds.
func (c *calls) tick(seconds float64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, all := range []map[string]*count{c.objects, c.methods} {
		for _, x := range all {
			x.Rate, x.before = float64(x.Calls-x.before)/seconds, x.Calls
		}
	}
}

// ofObject returns the count of an object.
func (c *calls) ofObject(name string) count {
	c.mu.Lock()
	defer c.mu.Unlock()
	if x := c.objects[name]; x != nil {
		return *x
	}
	return count{}
}

// ofMethods returns a copy of the counts of all methods.
func (c *calls) ofMethods() (all []count) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, x := range c.methods {
		m := *x
		m.took = slices.Clone(x.took)
		all = append(all, m)
	}
	return all
}

func bucketOf(t time.Duration) int {
	n := uint64(max(t, 4))
	power := bits.Len64(n) - 1
	return 4*power + int(n>>(power-2)&3)
}

// Slow returns the duration within which 99 of 100 calls return.
func (c count) Slow() time.Duration {
	left := c.Calls / 100
	for i, n := range slices.Backward(c.took) {
		if uint64(n) > left {
			power := i / 4
			return time.Duration((5 + uint64(i%4)) << power >> 2)
		}
		left -= uint64(n)
	}
	return 0
}

// methodName returns the name of a method without its file.
func methodName(m capnp.Method) string {
	if m.InterfaceName == "" || m.MethodName == "" {
		return fmt.Sprintf("%#x.%d", m.InterfaceID, m.MethodID)
	}
	return shortInterface(m.InterfaceName) + "." + m.MethodName
}

// shortInterface returns the name of an interface without its file.
func shortInterface(name string) string { return name[strings.LastIndexAny(name, ":")+1:] }

// maxPanics is how many panics are kept.
const maxPanics = 50

func (c *calls) addPanic(e vat.PanicEvent) {
	e.Reason = format.Cut(fmt.Sprint(e.Reason)) // The value may change, or be large.
	c.mu.Lock()
	defer c.mu.Unlock()
	c.panics, _ = first(slices.Insert(c.panics, 0, e), maxPanics)
}

func (c *calls) latestPanics() []vat.PanicEvent {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.panics)
}
