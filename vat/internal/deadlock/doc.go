// Package deadlock searches a wait-for graph for cycles, across vats, and decides which call fails, if any.
//
// It uses edge chasing. When a method has kept calls waiting for a while, their [Queue] sends a probe along the graph.
// If the probe comes back to that queue, there is a cycle. Each edge is checked again as the result returns. An edge that
// has disappeared never comes back, so all of them existed at the moment when the probe closed the cycle.
//
// Every blocked queue sends probes. So that only one of a cycle acts, each has a random rank, and a probe ends at a queue
// with a higher one. The highest gets an [Edge] for each wait, and chooses the victim. If that is in another queue, a
// second probe nominates the queue, which then confirms the cycle itself: a vat fails calls only in its own queues.
//
// A pool's queue is deadlocked only if all of its workers are. It sends a probe for each, and the probes of other queues
// end there.
//
// graph.go has the interfaces that the engine implements, search.go the probes, victim.go the choice, and hop.go the
// protocol between vats. room.go handles cycles in which a sender waits for room in a mailbox.
package deadlock
