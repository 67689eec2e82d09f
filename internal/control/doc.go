// Package control connects commands to a node on the same machine, by two-party Cap'n Proto RPC
// over a Unix socket in the data folder of the node. Only the user who runs the node can open the
// socket. The interface is in control.capnp.
//
// [Dial] returns a [*NotRunningError] if no node answers.
package control

//go:generate go run ../../cmd/vatgen control.capnp greeting.capnp
