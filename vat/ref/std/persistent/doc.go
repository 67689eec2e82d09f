// Package persistent contains the Go types for /capnp/persistent.capnp, for schemas that import it.
package persistent

//go:generate go run ../../../../cmd/vatgen /capnp/persistent.capnp
