// Command bench measures Vatwork next to go-capnp's own rpc package, the C++ library of Cap'n Proto, gRPC and raw connections.
//
//	go run ./bench handoff
//
// measures handoffs. `go run ./bench --help` lists the benches. Each vat is a process of its own, and all systems
// take turns within one run. README.md in this directory explains the method. Package suite measures, package
// systems has the services to measure, and package report writes the results.
//
// # Benchmarks of package testing
//
// The tests of this package have benchmarks of the same operations, for profiles and for benchstat:
//
//	go test -run '^$' -bench . -benchmem ./bench
//
// They run in one process, over TCP on loopback without TLS.
//
//	Echo                128 bytes there and back over raw TCP: the least that a serial call can take
//	Call/vatwork        calls one after the other, and 64 at a time
//	Call/go-capnp       the same service and client code over go-capnp's rpc package
//	Handoff/fresh       receive a capability of a third vat and call it: Provide, Accept, Call
//	Handoff/pipelined   call it before it has arrived, which adds an embargo and a Disembargo
//	Handoff/none        get the same capability from its host, without an introducer
//	Data, Stream        large calls, and a streaming method
//	Forward             a call that the callee forwards to another vat, as a tail call where the system has them
//	Local               calls on an object of the same vat
package main
