// Package engine connects local code with the protocol core. It passes events to package session, one turn at a time,
// and does the work that each turn leaves: running methods, and delivering results. Package ref is its API for the code
// of vatgen, and package gocapnp for that of capnpc-go.
//
// A [Ref] points to a destination of package graph. A [Call] on it becomes an event of the vat's loop. If the destination
// is an object of this program, the call waits in the object's queue as an [Incoming], which is also its method's context.
//
// # Files
//
//	turns        engine.go runs them; hooks.go has the interceptors; errors.go converts errors
//	references   ref.go; box.go converts the types of programs; table.go has those of a message; collect.go frees leaked ones
//	calls        call.go for the caller's goroutine, sent.go for the vat's loop; watch.go cancels a call with its context;
//	             inquiry.go asks the host what a late call waits for; stream.go, window.go and pace.go for streaming calls
//	             loss.go waits for the loss of an object
//	objects      object.go with the interface runner, server.go and actor.go that implement it; queue.go orders the calls;
//	             busy.go reports methods that block a queue
//	methods      incoming.go, running.go and callcontext.go for a method's context; ending.go for tail calls and early returns
//	operators    active.go lists and cancels running calls
//	deadlocks    waits.go has the wait-for graph; deadlock.go searches it, and follow.go in other vats
//	fast path    direct.go for local calls; batch.go, outbox.go and batch_*.go for one-way messages and streams. oneway.go has the plain
//	             path of these, credit.go their backpressure, and receivers.go the mailboxes that a shutdown drains
//	go-capnp     clients.go converts references, intercepted.go sends calls through interceptors, gocapnp.go serves that package
package engine
