// Package handoffs rebuilds handoffs from the messages of their three vats, for the live page.
//
// A [Log] gets the messages of its vat by Add. Vats exchange what they recorded by Tell and Hear, and All returns the handoffs, each with its
// steps in causal order.
//
//	log.go       the Log, and what vats tell each other
//	backlog.go   keeps messages undecoded while nobody looks
//	messages.go  finds the messages of this vat that belong to a handoff
//	record.go    a record is what one vat knows about a handoff
//	handoff.go   a Handoff combines the records of its three vats
//	names.go     adds the names of vats and methods
package handoffs
