package deadlock

import (
	"math"
	"math/rand/v2"
	"strings"
)

// Senders that wait for room in each other's mailboxes are in an artificial deadlock: more room ends it, and no call has to
// fail (Parks, "Bounded Scheduling of Process Networks", 1995). So a sender whose receiver makes no progress sends a probe
// of its own. It passes all queues, and has found a cycle when it is back at that sender. On its way home, it grows the room
// with the fewest messages. Always growing the smallest keeps memory bounded whenever the program allows that.

// A Room is what one sender waits for in one place.
type Room interface {
	// Key is equal for all waits of the same sender in the same place.
	Key() any
	// Size returns how many messages are in the room, and whether it can grow. It may block briefly.
	Size() (count int, canGrow bool)
	// Grow doubles the room, as far as its limit in bytes allows.
	Grow()
}

// An Object has a mailbox. Its implementation must be comparable.
type Object interface {
	// Blockers returns some of the methods of which one has to return before the mailbox moves on. Unless areAllWaiting
	// is true, others may do so by themselves.
	Blockers() (_ []Method, areAllWaiting bool)
}

// roomRank is the rank of a probe for room. Earlier releases pass it on like any other, and drop only probe.fewest.
const roomRank = math.MaxUint64

// These are values of probe.fewest and cycle.fewest beside sizes.
const (
	unknownSize = 0
	cannotGrow  = math.MaxUint32 - 1
	hasGrown    = math.MaxUint32
)

func (p probe) isForRoom() bool { return p.rank == roomRank }

func sizeOf(room Room) uint32 {
	count, canGrow := room.Size()
	if !canGrow {
		return cannotGrow
	}
	return uint32(min(max(count, 1), math.MaxInt32))
}

// MakeRoom looks for a cycle through w, a wait for room of the method with this name, and grows one of its rooms. If all are
// at their limits and nothing else can end the cycle, it returns the cycle as text. It blocks until its probe is back.
func MakeRoom(w Wait, name string) (fullCycle string) {
	d, room := w.Detector(), w.Room()
	size := sizeOf(room)
	p := probe{id: rand.Uint64(), rank: roomRank, isBlocking: true, fewest: size}
	d.seekers.Store(p.id, room.Key())
	defer d.seekers.Delete(p.id)
	found, _ := d.followCall(p, w.Locate)
	switch {
	case found == nil || found.fewest == hasGrown:
	case found.fewest == cannotGrow:
		return strings.Join(append([]string{name}, found.namedSteps()...), " -> ")
	case size != cannotGrow:
		room.Grow()
	}
	return ""
}

// followRoom is followWait for a probe for room, and a wait that has one.
func followRoom(p probe, w Wait, room Room) *cycle {
	d := w.Detector()
	if key, _ := d.seekers.Load(p.id); key == room.Key() {
		return closeRoomCycle(p, w)
	}
	size := sizeOf(room)
	p.fewest = min(p.fewest, size)
	found, _ := d.followCall(p, w.Locate)
	if found != nil && found.fewest == size && size != cannotGrow {
		room.Grow()
		found.fewest = hasGrown
	}
	return found
}

// closeRoomCycle ends a probe that is back at its sender.
func closeRoomCycle(p probe, w Wait) *cycle {
	var edges []Edge
	w.Detector().Driver.Loop.Run(func() { _, edges = w.Locate() })
	if len(edges) == 0 {
		return nil
	}
	if isCertain := p.isBlocking && edges[0].IsBlocking; p.fewest == cannotGrow && !isCertain {
		return nil
	}
	return &cycle{fewest: p.fewest}
}

// followObject follows a probe for room from a mailbox to the methods that hold it up.
func (d *Detector) followObject(p probe, o Object) *cycle {
	blockers, areAllWaiting := o.Blockers()
	p.isBlocking = p.isBlocking && areAllWaiting
	for _, m := range blockers {
		if found := d.followMethod(p, m); found != nil {
			return found
		}
	}
	return nil
}
