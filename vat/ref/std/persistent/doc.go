// Package persistent has the types of /capnp/persistent.capnp, for schemas that import it.
package persistent

//go:generate go run ../../../../cmd/vatgen /capnp/persistent.capnp
