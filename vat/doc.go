// Package vat runs vats. A vat is a program, or a part of one, that serves objects by Cap'n Proto
// RPC and calls the objects of other vats:
//
//	network, err := transport.ListenTLS("127.0.0.1:0", key, transport.Config{})
//	...
//	v, err := vat.New(vat.Config{Network: network, Offer: greeting.NewGreeter(greeter{})})
//	...
//	defer v.Close()
//	remote := vat.Bootstrap[greeting.Greeter](ctx, v, peer, "tcp!127.0.0.1:4711")
//	text, err := remote.Greet(ctx, "world")
//
// Command vatgen makes packages such as greeting from schemas. A reference to an object is also called a
// capability, because whoever has it may call the object. The bootstrap capability of a vat is the object
// that it offers to every vat that connects.
//
// Functions with types of package capnp work with the code that capnpc-go generates. docs/capnpc-go.md has
// their rules, and says how to mix both kinds of code.
//
// # References
//
// References can be copied, kept and passed on freely. The garbage collector releases them, and Release
// does it at once, for all copies. An object ends when the last reference to it in any vat is released,
// or lost with its vat. Then its method Shutdown() is called, if it has one.
//
// A call that returns a reference does not wait for its result. Calls on the reference can begin at once, and fail
// with the error of the first call if that fails. Resolve waits until the reference has its object. If the context
// of the first call ends before that, the call is canceled. So an object that keeps a reference calls Resolve
// before its method returns, or makes the call with another context. A method can return a reference without
// waiting: then the call continues for its caller.
//
// Parameters and results belong to the program that gets them. The exception is Data in the parameters of
// a method: copy it before the method returns.
//
// [Narrow] makes a reference that allows fewer methods, and that can be taken back.
//
// # Order
//
// Calls on one reference are delivered in the order in which they were made. The order holds for the life of the
// reference, even while it resolves to an object in another vat. Calls on different references, or by different
// goroutines, have no order. Start makes a call without waiting for it, so that one goroutine can have several
// in flight.
//
// A call is delivered at most once.
//
// A method that is declared as "-> stream" returns before its call has arrived. While too many such
// calls on one reference are under way, the next one waits, within its context. If one fails, the next call on
// the reference returns its error, whatever the method, and the object does not run later calls that were already
// on their way. Later streaming calls fail, too, until WaitStreaming has returned the error. WaitStreaming waits
// for all of them. StreamWriter and StreamTo connect streams with package io.
//
// An object runs its calls one at a time, until a method calls Go. If a method keeps other calls waiting for 5
// seconds, the log names it, and so do the errors of callers whose deadlines pass meanwhile. Calls on a
// reference in the results of a method wait until it returns, or calls ReturnEarly.
//
// # Handoff
//
// A reference can be passed on in parameters, in results, or by resolving a promise to it. If its
// object is in a third vat, the recipient's vat connects to that vat by itself. It takes the
// address from its Directory, or from the handoff. Only the recipient that the introducer named can
// use a handoff.
//
// If the host cannot be reached, or refuses, calls go through the introducer, in their order. If
// the session with the host ends during the handoff, calls in flight may or may not have been
// delivered. They fail as disconnected, and the reference breaks. Vat.Handoffs counts these
// outcomes.
//
// The next handoff of the same object tries the host again. But after a dial timeout (Limits.Dial)
// or a refusal, handoffs avoid that host for Limits.Unreached.
//
// # Admission
//
// Every vat that the Network lets in gets the bootstrap capability. transport.Config.Admit decides
// whom to let in, and cluster.Admission admits the members of a cluster. Peers of level 1 have no
// identity. They get the bootstrap capability only through Vat.ServeTwoParty.
//
// # Sessions
//
// A session with a peer begins when it is first needed. It ends when neither side has held a
// capability of the other for Limits.Idle, and begins again on demand. Callers do not notice.
//
// # Interceptors
//
// Functions can surround the methods of objects, and the calls of local code: see ServerInterceptor and
// ClientInterceptor. Without any, calls cost nothing extra.
//
// # Errors
//
// A call fails with an exception. exc.TypeOf (capnproto.org/go/capnp/v3/exc) returns its type:
//
//	failed         the method returned an error, the call was canceled, or it was made on null
//	disconnected   the session or the other vat is lost, and the call may have run: get a new reference
//	overloaded     a limit was reached, and the text names it
//	unimplemented  the object has no such method
//
// Retry repeats a call that has failed as disconnected, if it may run twice.
//
// exc.IsType also finds the type in an error that wraps the error of a call. A method can return such an error:
// the caller gets the whole text, and the type of the wrapped exception.
//
// These types say what to do about a failure that no program expects. For errors that callers check for, such as "not
// found", methods return an ErrorCode, which callers find with errors.Is. WithDetail adds data to an error.
//
// After the vat of the caller has closed, its calls fail with ErrClosed, which is of type failed. LostVat tells which vat was lost if a call
// has failed as disconnected.
//
// The context of a method ends when its caller cancels the call, or is lost. Then context.Cause is context.Canceled, or an error for which
// LostVat returns the caller.
//
// If the caller's context ends, the error of the call wraps the error of the context. If the cause
// of the context is an exception, the error has its type.
//
// A peer that breaks the protocol loses its session, and the Abort says why. A panic of the runtime
// also ends just the session in which it happened.
//
// # Concurrency
//
// All methods of a Vat are safe for concurrent use, and objects may call them. Config.Tap,
// Config.OfferFor and the Directory must not block or call the vat. Methods of objects may
// block.
//
// A panic in a method fails the call, and the log gets the stack. An object made by Spawn then restarts.
// Close ends calls that are in flight, and Vat.Shutdown waits for them. Both wait for the goroutines of the
// vat, but not for methods of objects.
//
// # Garbage collection
//
// References that a program does not release are released by the garbage collector. So after new references were
// made, the vat also starts collections itself. [SetForcedGC] says when, and switches them off.
//
// The settings of the collector are up to the program. Go collects a small heap after every 4 MB of garbage, which is
// some thousand calls. Set the environment variable GOGC=400 if the program makes or serves many small calls, and
// GOMEMLIMIT to bound its memory.
//
// # Call forwarding
//
// A method can end with a call on another object: see Tail. If that object is in another vat, the
// results go from there to the caller directly. If the caller cannot be reached, they go through
// the vat in between. A call whose results do not arrive within Limits.Awaited fails as
// disconnected, and the text names the vats that forwarded it. Tail calls can follow each other
// through many vats.
//
// Calls on a promise of this vat may be in flight when it resolves to an object in another vat.
// They are delivered there, and their results come back through this vat. With Config.ForwardCalls,
// they are forwarded like tail calls, and survive the loss of this vat. But a forwarded call has a
// deadline (Limits.Awaited) and takes twice the messages, and calls on capabilities in its results
// wait longer.
package vat
