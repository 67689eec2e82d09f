package builtin

import "github.com/vatwork/vatwork/internal/base/stop"

// A Method identifies the method of a call.
type Method struct {
	Interface uint64
	Ordinal   uint16
}

// buckets has the rows by the low bits of their interfaces, which are random. Every call is looked up several times, and nearly all
// of the program's find an empty bucket. It is written only during package initialization.
var buckets [1 << 10][]*row

func init() {
	for i := range table {
		add(&table[i])
	}
}

func add(r *row) {
	bucket := &buckets[r.iface%uint64(len(buckets))]
	*bucket = append(*bucket, r)
}

// Declare adds a method of one of the runtime's services, which is Reserved. Call it from init.
func Declare(class stop.Class, m Method) {
	add(&row{iface: m.Interface, ordinal: m.Ordinal, class: class, traits: Reserved})
}

func (m Method) row() *row {
	for _, r := range buckets[m.Interface%uint64(len(buckets))] {
		if r.iface == m.Interface && r.ordinal == m.Ordinal {
			return r
		}
	}
	if m.Ordinal == CycleOrdinal {
		return &cycleTest
	}
	return &ordinary
}

// Is reports whether m has any of the traits.
func (m Method) Is(traits Trait) bool { return m.row().traits&traits != 0 }

// Class returns how a graceful stop treats calls of m.
func (m Method) Class() stop.Class { return m.row().class }

// IsRuntime reports whether the runtime calls m for its own purposes, which makes it Reserved.
func (m Method) IsRuntime() bool { return m.Is(Reserved) }

// FollowsStreams reports whether a call of m is the program's, and so counts as the call after a stream.
func (m Method) FollowsStreams() bool { return !IsInterface(m.Interface) && !m.IsRuntime() }

// IsInterface reports whether id is an interface of vatnet.capnp.
func IsInterface(id uint64) bool {
	switch id {
	case Watched, Serving, Described, Narrowing, Deadlocks, Batch, NoOp:
		return true
	}
	return false
}
