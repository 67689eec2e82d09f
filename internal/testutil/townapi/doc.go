// Package townapi has the interfaces of the tests of a whole cluster.
package townapi

//go:generate go run ../../../cmd/vatgen town.capnp
