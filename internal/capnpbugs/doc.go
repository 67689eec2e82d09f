// Package capnpbugs works around bugs of go-capnp v3.1.0-alpha.2 with which programs of capnpc-go's code would hang or crash. Package gocapnp
// calls it. Each file is about one bug, and begins with what goes wrong, and when the file can be deleted:
//
//	locked_promise.go   two calls on the same field of results that have not arrived hang
//	kept_field.go       such a field is lost when the program releases the answer
//	results_in_use.go   releasing results can crash a call on a capability in them
//	released_client.go  a promise that leads to a released client never resolves
//	same_client.go      Client.IsSame is false for an object that comes back
//	server_queue.go     a server hides its methods and its queue
//
// The public functions of go-capnp do not suffice for that, so the package uses private fields, with the functions of private.go. It does so only
// with that version: for others, see other_version.go. [Promise] combines the first three workarounds.
package capnpbugs
