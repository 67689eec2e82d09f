// Package engine has the references, calls and objects of a program. Package ref is its API for the code of vatgen, and
// package gocapnp for that of capnpc-go.
//
// A [Call] on a [Ref] takes five steps: prepare, route and admit in send.go, then run and return in run.go. Its receiver sees
// it as an [Incoming], which is also the method's context. The engine builds on packages that don't know it: driver runs
// the protocol, mailbox orders and admits calls, flow limits those for other vats, callctx reads contexts, and fault
// converts errors.
//
// # Files
//
//	references   ref.go; share.go copies them within a vat; resolve.go; box.go converts the types of programs; table.go has those of a message
//	callers      call.go and send.go on the caller's goroutine, sent.go in the loop; stream.go; start.go; function.go for private actors
//	messages     parcel.go sends one-way messages and stream items through the loop; unpack.go takes a peer's batch apart
//	objects      object.go with the interface runner, which server.go, actor.go and pool.go implement; pooljob.go has a pool's slots;
//	             subscribing.go exempts subscriptions from the limit; plain.go lists the plain ones
//	methods      run.go; incoming.go, running.go and callcontext.go for their contexts; message.go for a small message's;
//	             direct.go for a call that has skipped the loop; ending.go for tail calls and early returns; idempotency.go
//	stopping     drain.go admits calls during a graceful stop, survey.go finds what is left, and drain_peers.go asks other vats
//	operators    active.go lists and cancels running calls; busy.go reports methods that block a mailbox; hooks.go;
//	             metered.go counts and traces calls
//	deadlocks    waits.go records what methods wait for, awaited.go finds it, and deadlock.go serves that package; constructor.go
//	go-capnp     clients.go converts references, intercepted.go sends calls through interceptors, gocapnp.go serves that package
package engine
