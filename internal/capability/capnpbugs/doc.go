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
// All but the last need private fields of go-capnp, which private.go lists. With any other version of go-capnp they are off: see version.go.
package capnpbugs
