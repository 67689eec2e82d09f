// Package engine has the references, calls and objects of a program. Package ref is its API for the code of vatgen, and
// package gocapnp for that of capnpc-go.
//
// A [Call] on a [Ref] takes five steps: prepare, route and admit in send.go, then run and return in run.go. Its receiver sees
// it as an [Incoming], which is also the method's context. The engine builds on packages that don't know it: driver runs
// the protocol, mailbox orders and admits calls, flow limits those for other vats, callctx reads contexts, and fault
// converts errors.
//
// # Reading order
//
// The first four groups are the path of an ordinary call. The others hook into it, and can be read in any order.
//
//  1. The types. engine.go is the vat. ref.go is a reference, call.go the caller's half of a call, and incoming.go the
//     receiver's, with its context in running.go. object.go has the mailbox, and the interface runner, which server.go and
//     actor.go implement.
//  2. A local call. send.go prepares, routes and admits it, direct.go joins its two halves, and run.go runs it. table.go
//     holds the references in its parameters and results, and share.go copies them.
//  3. A call through the loop. sent.go is the caller's side, and resolve.go waits for a promise. shortcut.go leads past relays.
//  4. One-way messages and stream items. message.go stores them in a mailbox, parcel.go sends them through the loop, and
//     unpack.go takes a peer's batch apart. admit.go takes their credit, stream.go has the windows, and room.go the waits.
//
// The features:
//
//	methods      callcontext.go reads a method's context; ending.go has tail calls and early returns; idempotency.go;
//	             start.go; function.go calls private actors; box.go converts the types of programs
//	pools        pool.go is the third runner, and pooljob.go has its slots
//	topics       subscribing.go exempts subscriptions from the mailbox's limit, and left.go ends those of a name that has moved
//	deadlocks    waits.go records what methods wait for, awaited.go finds it, and deadlock.go serves that package; constructor.go
//	stopping     drain.go admits calls during a graceful stop, survey.go finds what is left, and drain_peers.go asks other vats;
//	             plain.go lists plain objects; unblock.go breaks cycles through a stopping peer
//	operators    active.go lists and cancels running calls; busy.go reports methods that block a mailbox; hooks.go;
//	             metered.go counts and traces calls
//	go-capnp     clients.go converts references, intercepted.go sends calls through interceptors, gocapnp.go serves that package
package engine
