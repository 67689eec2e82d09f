package deadlock

import "github.com/vatwork/vatwork/vat/internal/session"

// A Method is a running call. Its implementation must be comparable.
type Method interface {
	// Name names the method in the text of a cycle.
	Name() string
	// Waits returns the method's outgoing edges. If one is blocking, it comes first. Waits may block briefly.
	Waits() []Wait
	// Skipped returns an edge to each full receiver that the method passes over, because others in its group have room. Such a
	// receiver may be waiting for room at the method's object, and would get none until the method ends.
	Skipped() []Wait
}

// A Wait is an edge from a method to a call.
type Wait interface {
	// Detector returns the detector of the vat that the call goes through.
	Detector() *Detector
	// Locate returns the call's place, in a turn of that vat. The first edge describes the wait itself. More follow if
	// it depends on calls with other contexts.
	Locate() (Place, []Edge)
	// Room returns nil unless the method waits for room for a message or stream item.
	Room() Room
	// MarkCycle is called whenever a probe finds a cycle through the wait.
	MarkCycle()
}

// A Place is where a call is. The zero value means that the call is over, or waits for something unknown.
type Place struct {
	Remote session.Place // set if a peer has the call

	Running Method // set if the method has begun
	HasTurn bool   // Running keeps the later calls on its object waiting.

	Object Object // set if the call waits for its turn, or its sender for room
	Queue  Queue  // the same, but nil while nothing is queued there
	Queued Call   // nil if the sender still waits for room in Queue
}

// A Call waits in a Queue. Its implementation must be comparable.
type Call interface {
	// Break fails the call, and reports whether it was still queued. cycle is the text for people.
	Break(cycle string) bool
}

// A Queue holds the calls that wait for an object's turn. Its implementation must be comparable.
type Queue interface {
	Name() string
	// Rank returns a random number other than zero, which never changes. Only its own probes check a queue with several
	// holders, so that should have a high rank.
	Rank() uint64
	// Detector returns the detector that sends the queue's probes.
	Detector() *Detector
	// Holders returns the methods of which one has to return before the next call can begin: the one that has the turn, or
	// one for each worker of a pool. It is empty if the calls wait for something else.
	Holders() []Method
	// Report is called whenever a probe finds a cycle in which no call may fail.
	Report(cycle string)
}
