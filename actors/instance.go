package actors

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"unique"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"
	"capnproto.org/go/capnp/v3/server"
)

// An Instance is what one call of Config.Produce returned: the methods of the object, and the function that shuts it down.
type Instance struct {
	methods []method

	// Host.mu guards these.
	shutdown  func() // nil once it has begun
	running   int    // number of calls that run on the instance
	isRetired bool   // no more calls begin, and shutdown is called when running is 0

	hasFailed atomic.Bool          // a method has panicked
	life      atomic.Pointer[life] // nil before the first call of Life
}

// A method belongs to an instance. All instances share the ids and names, which would otherwise take most of the memory
// of an idle object.
type method struct {
	id  unique.Handle[capnp.Method]
	run func(context.Context, *server.Call) error
}

// A life is a context that ends when a method has panicked.
type life struct {
	context.Context
	end context.CancelCauseFunc
}

var errReplaced = exc.New(exc.Disconnected, "", "a method of the object has panicked, and the object starts again")

// Life returns a context that ends when a method of the instance panics. A new instance then gets the next calls.
func (instance *Instance) Life() context.Context {
	if instance.life.Load() == nil {
		ctx, end := context.WithCancelCause(context.Background())
		instance.life.CompareAndSwap(nil, &life{ctx, end})
	}
	current := instance.life.Load()
	if instance.hasFailed.Load() {
		current.end(errReplaced)
	}
	return current
}

// fail ends the context of Life.
func (instance *Instance) fail() {
	instance.hasFailed.Store(true)
	if x := instance.life.Load(); x != nil {
		x.end(errReplaced)
	}
}

func newInstance(methods []server.Method, shutdown func()) *Instance {
	instance := &Instance{methods: make([]method, len(methods)), shutdown: shutdown}
	for i, m := range methods {
		instance.methods[i] = method{unique.Make(m.Method), m.Impl}
	}
	return instance
}

// find returns a method, or nil if the instance does not have it.
func (instance *Instance) find(id capnp.Method) *method {
	for i := range instance.methods {
		if x := instance.methods[i].id.Value(); x.InterfaceID == id.InterfaceID && x.MethodID == id.MethodID {
			return &instance.methods[i]
		}
	}
	return nil
}

// current returns the current instance. While there is none, it returns one without methods.
func (h *Host) current() *Instance {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.instance == nil {
		return &Instance{}
	}
	return h.instance
}

// Find returns the method with the ids of m, including its names in the schema. ok is false if the object does not have
// the method, or has no instance at the moment.
func (h *Host) Find(m capnp.Method) (found capnp.Method, ok bool) {
	x := h.current().find(m)
	if x == nil {
		return m, false
	}
	return x.id.Value(), true
}

// Interfaces returns the ids of the interfaces whose methods the object has, or none while there is no instance. It leaves out methods that
// belong to no schema file, which are not for callers.
func (h *Host) Interfaces() (ids []uint64) {
	for _, m := range h.current().methods {
		if id := m.id.Value(); strings.Contains(id.InterfaceName, ".capnp:") && !slices.Contains(ids, id.InterfaceID) {
			ids = append(ids, id.InterfaceID)
		}
	}
	return ids
}
