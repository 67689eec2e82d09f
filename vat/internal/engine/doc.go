// Package engine runs the turns of a vat: it passes events to package session, and does the work that they leave. It
// has no generated code. Package ref and the adapter for capnpc-go's code are built on it.
//
//	e := engine.New(engine.Config{Core: engine.NewCore(cfg), Connections: peers, Logger: log})
//	e.Loop.Do(event) // a turn
//
// The layer above implements three interfaces, and sets them in fields of package session:
//
//	session.Object.Host    a Host runs the calls on an object
//	session.Call.Owner     a Canceler is told when nobody needs the results of a running method
//	session.Response.Owner  a Caller gets the results of a call that local code has made
//
// # Files
//
//	engine.go       runs turns, and does the work that they leave
//	running.go      the context of a method, which ends at the deadline of its caller
//	callcontext.go  what a method learns from that context, and what its own calls take along
//	watch.go        gives a call up when the context of its caller ends
//	inquiry.go      asks the host, shortly before a deadline, what the call waits for. The error of the caller says it
//	stream.go       streaming calls
//	hooks.go        functions of the layer above that see or surround calls
//	errors.go       converts errors between the protocol and local code
package engine
