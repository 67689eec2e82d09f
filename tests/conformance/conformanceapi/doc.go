// Package conformanceapi has the interfaces of the conformance suite.
package conformanceapi

//go:generate go run ../../../cmd/vatgen conformance.capnp
