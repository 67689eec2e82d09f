package ref

import (
	"errors"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// A table holds the references in a message. The capability pointers of the message are indexes into the table. The capability table of
// the message itself stays empty. All readers and writers of a message share a table, and record the first error there.
type table struct {
	refs  []Ref
	taken uint64 // a bit for each of the first 64 references, set when the program gets it
	err   error
	budget
}

// A newTable is the table of a message that is being written.
type newTable struct {
	table
	spare capnp.Struct // a new struct that turned out not to be needed
}

// at returns the reference that p stands for.
func (t *table) at(p capnp.Ptr) Ref {
	i := p.Interface()
	if !i.IsValid() || int(i.Capability()) >= len(t.refs) {
		return Ref{}
	}
	t.taken |= 1 << i.Capability()
	return t.refs[i.Capability()]
}

// releaseOthers releases the references that the program has not read from the message.
func (t *table) releaseOthers() {
	for i, x := range t.refs {
		if i < 64 && t.taken&(1<<i) == 0 {
			x.Release()
		}
	}
}

// bind prepares the references for a message of e. The message holds its objects only from its turn on, and the program may release them
// before. So their releases have to follow that turn, in the same loop.
func (t *table) bind(e *engine.Engine) {
	localize(e, t.refs)
	for i, x := range t.refs {
		if own := x.r.own; own != nil && !x.r.e.CompareAndSwap(nil, e) && x.r.e.Load() != e { // The object serves several vats.
			t.refs[i] = own.ref()
			t.refs[i].r.isOfMessage = true
		}
	}
}

// add returns the pointer for x.
func (t *table) add(seg *capnp.Segment, x Ref) capnp.Ptr {
	if x.r == nil {
		return capnp.Ptr{}
	}
	t.refs = append(t.refs, x)
	return capnp.NewInterface(seg, capnp.CapabilityID(len(t.refs)-1)).ToPtr()
}

// caps returns the capabilities in the parameters, in a turn.
func (c *Call) caps() []graph.Destination {
	if c.raw != nil {
		return c.raw.Caps(c.local.Content.(*wire.Content).Message())
	}
	return passAll(c.e, c.params.refs)
}

// passAll returns the destinations of refs for a message, in a turn.
func passAll(e *engine.Engine, refs []Ref) []graph.Destination {
	if len(refs) == 0 {
		return nil
	}
	all := make([]graph.Destination, len(refs))
	for i, x := range refs {
		if all[i] = x.r.destinationFor(e); x.r.isOfMessage {
			x.Release()
		}
	}
	return all
}

// A budget limits the memory for values read from a message. A list of a million empty structs takes a few bytes in a message, and any
// number of pointers may lead to the same text.
type budget struct {
	used, size int // size is the size of the message, or 0 before it is needed
}

const (
	freeBytes  = 4 << 20 // allowed for any message
	expansion  = 32      // how many times larger than its message a value may be
	wordLength = 8
)

var errExpansion = errors.New("the values of a message need more than 4 MiB and 32 times its size: it was made to exhaust memory")

// spend takes bytes of memory for values of msg from the budget. If the budget is exceeded, it records the error and
// reports false.
func (t *table) spend(msg *capnp.Message, bytes int) bool {
	t.used += bytes
	if t.used <= freeBytes {
		return true
	}
	if t.size == 0 && msg != nil {
		size, err := msg.TotalSize()
		t.fail(err)
		t.size = int(size)
	}
	if t.used-freeBytes > t.size*expansion {
		t.fail(errExpansion)
		return false
	}
	return true
}

// fail records err, which may be nil, if it is the first error.
func (t *table) fail(err error) {
	if t.err == nil {
		t.err = err
	}
}
