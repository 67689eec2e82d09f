package host

import (
	"slices"
	"strings"
	"sync"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/core/capability"
)

// methods are those of an instance.
type methods []method

// A method belongs to an instance. All instances share the ids and names, which would otherwise take most of the memory
// of an idle object.
type method struct {
	id      *capnp.Method
	handler capability.Handler
}

// produceMethods returns the results of Config.Produce for a new instance.
func (h *Host) produceMethods(produce func() ([]capability.Method, func())) (_ methods, shutdown func()) {
	if h.sharesMethods() {
		if shared, isKnown := h.dormant.Methods.Load().(methods); isKnown {
			return shared, nil
		}
	}
	described, shutdown := produce()
	all := make(methods, len(described))
	ids := tableOf(described)
	for i := range described {
		all[i] = method{&ids[i], described[i].Handler}
	}
	if h.sharesMethods() {
		h.dormant.Methods.Store(all)
	}
	return all, shutdown
}

// tables has the IDs and names of each interface's methods, as a []capnp.Method, by a hash of their interface IDs.
var tables sync.Map

// tableOf returns the IDs and names of the methods. A list that the program has changed gets its own table.
func tableOf(all []capability.Method) []capnp.Method {
	var key uint64
	for i := range all {
		key = key*31 + all[i].InterfaceID
	}
	known, _ := tables.Load(key)
	table, _ := known.([]capnp.Method)
	if slices.EqualFunc(table, all, func(a capnp.Method, b capability.Method) bool { return a == b.Method }) {
		return table
	}
	table = make([]capnp.Method, len(all))
	for i := range all {
		table[i] = all[i].Method
	}
	tables.Store(key, table)
	return table
}

func (h *Host) sharesMethods() bool { return h.isLazy && h.dormant.Methods != nil }

// find returns a method, or nil if the instance does not have it.
func (all methods) find(interfaceID uint64, ordinal uint16) *method {
	for i := range all {
		if x := all[i].id; x.MethodID == ordinal && x.InterfaceID == interfaceID {
			return &all[i]
		}
	}
	return nil
}

// methods returns the methods of the latest instance, or none while it is being constructed.
func (h *Host) methods() methods {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.instance == nil {
		return nil
	}
	return h.instance.methods
}

// Find returns the method with the ids of m, including its names in the schema. ok is false if the object does not have
// the method, or has no instance at the moment.
func (h *Host) Find(m capnp.Method) (found capnp.Method, ok bool) {
	x := h.methods().find(m.InterfaceID, m.MethodID)
	if x == nil {
		return m, false
	}
	return *x.id, true
}

// Interfaces returns the ids of the interfaces whose methods the object has, or none while there is no instance. It
// omits methods that belong to no schema file, which are not for callers.
func (h *Host) Interfaces() (ids []uint64) {
	all := h.methods()
	for i := range all {
		if id := all[i].id; strings.Contains(id.InterfaceName, ".capnp:") && !slices.Contains(ids, id.InterfaceID) {
			ids = append(ids, id.InterfaceID)
		}
	}
	return ids
}

// Describe returns the methods of the latest instance, without their functions.
func (h *Host) Describe() []capability.Method {
	all := h.methods()
	described := make([]capability.Method, len(all))
	for i := range all {
		described[i].Method = *all[i].id
	}
	return described
}
