// Package spawn tests actors that a factory spawns for its callers: how long they live, and the errors for a released result
// and for the wrong interface.
package spawn

//go:generate go run ../../cmd/vatgen spawn.capnp
