// Package calls has the references, calls and objects of local code, on top of the engine. Package ref is its face for the code of vatgen, and
// package gocapnp for that of capnpc-go.
//
// A [Ref] leads to a destination of package graph. A [Call] on it becomes an event of the vat's loop. If the destination is an object of this
// program, the call waits in the queue of the object as an [Incoming], which is also the context of its method.
//
// # Files
//
//	references   ref.go; box.go converts the types of programs; table.go has those of a message; collect.go frees those that the program has forgotten
//	calls        call.go for the goroutine of the caller, sent.go for the loop of the vat; stream.go, start.go
//	objects      object.go with the interface runner, server.go and actor.go that implement it; queue.go orders the calls
//	methods      incoming.go for the call that a method serves, ending.go for tail calls and early returns
//	go-capnp     clients.go converts references, intercepted.go sends calls through interceptors, gocapnp.go serves that package
package calls
