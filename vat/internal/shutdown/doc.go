// Package shutdown stops a vat gracefully. Code that the stop waits for is served, and isn't canceled before the deadline.
//
// A stop first finishes the accepted work, such as queued calls and one-way messages, and then stops the actors. Work that is
// unfinished at the deadline is canceled, and reported in the stop's error. Vat.Shutdown documents what counts as work.
//
// The stop is a table of stages. Each begins a phase, says what it serves, starts something, and surveys the vat until a
// condition holds or its deadline has passed. Read the files in this order:
//
//  1. When things happen. stages.go has the table, and deadlines.go its time limits. run.go and await.go run it, with the
//     functions in stages_work.go and stages_objects.go. sequence.go has the state that outlasts a run.
//  2. What is served. Package policy decides that for local calls, and admit.go carries out its verdicts. passes.go tells
//     the reconnecting references of other vats how long they may call.
//  3. What the stop waits for. survey.go finds the calls, cleanups.go tracks Shutdown methods, and peers.go asks other
//     stopping vats, with the messages in status.go. pages.go ends the subscriptions of web pages, and linger.go
//     keeps connections open for their last results.
//  4. The result. leftover.go describes the work that was cut off, and losses.go what was dropped or refused.
//     aborted.go counts the callbacks that a closing client cancels.
//
// The engine doesn't import this package: it calls a [Sequence] as its engine.Stopper. The stop in turn sees calls only as
// engine.Work and engine.Outgoing. Package session stores the phase, and admits the calls of peers.
package shutdown
