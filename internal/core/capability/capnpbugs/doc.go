// Package capnpbugs works around bugs and gaps of go-capnp v3.1.0-alpha.2 that would make programs with capnpc-go's code hang, crash or
// misbehave. Only package gocapnp uses it. Each of these files says what goes wrong and when the file can be deleted, and bugs_test.go has a
// test for each that fails once go-capnp is fixed:
//
//	locked_promise.go   taking a field twice before the results arrive hangs the program
//	kept_field.go       a field breaks if the program releases the answer before the results arrive
//	results_in_use.go   releasing results can crash a concurrent call on a field
//	released_client.go  a promise that leads to a released client never resolves
//	same_client.go      Client.IsSame is false for an object that comes back
//	server_queue.go     a server hides its methods and its queue
//	stream_call.go      a hook isn't told that a call is streaming
//
// A field is a capability in the results of a call, as in answer.Field(). [Promise] combines the three workarounds for fields.
//
// All but the last need private fields of go-capnp, which private.go lists. With any other version of go-capnp they are off, except for
// server_queue.go: see version.go.
//
// # Remaining pitfalls
//
// docs/interop.md has the common ones. These are rarer:
//   - After a, b := answer.Field(), answer.Field(), calls on both wait for the results, which are delayed by 100 ms or more. The
//     workaround also pauses the process to read the stacks of all goroutines. Reading the field again after making a call on it is
//     safe, but holds memory until the answer is released.
//   - All clients for one capability share a stream. A failed item drops those in flight from the others, and the next ordinary call
//     reports it once, even on a new client.
//   - A streaming call on a null client panics. Inside a method, that only fails the call. In your own goroutines, check IsValid first.
//   - On a local ServerToClient client, a pipelined call on null crashes the process, reading a field twice blocks the object forever,
//     large messages can be read only a few times, and slow methods aren't logged.
//   - IsSame can be false for equal references to a third vat's object, even after Resolve.
//   - Don't stream through a custom capnp.ClientHook. If a method's first call arrives that way, the method gets no flow control,
//     and its calls can fail as overloaded.
package capnpbugs
