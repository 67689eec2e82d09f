// Package flow limits the one-way messages and stream items that go through a vat's loop. A [Lane] has the credit of one
// receiver, a [Link] that of one peer, and a [Window] keeps a stream from filling the network's queues.
package flow
