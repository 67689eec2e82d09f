// Package route leads the calls on objects by key to the nodes that have them now.
//
// A [Router] belongs to a vat, and has a [Kind] for each kind of objects. Its owners say which node has each slot, because
// one of the nodes tells them after each change. For each slot that is in use, one goroutine keeps a session with the node that has the slot. When
// the slot moves, calls wait for the session with the next node.
//
// A follower of events needs no session: it asks the nodes that have the slots, and asks others if that fails. See [Kind.Follow].
package route
