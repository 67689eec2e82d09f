// Package roomapi has the generated code of room.capnp, for the rooms example.
package roomapi

//go:generate go run ../../../cmd/vatgen room.capnp
