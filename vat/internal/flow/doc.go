// Package flow limits the one-way messages and stream items that go through a vat's loop. A sender waits for the credit of
// the receiver's [Lane], and then for that of the peer's [Trunk], which only caps memory. A [Charge] holds both until the
// message has run. A [Window] keeps a stream from filling the network's queues.
package flow
