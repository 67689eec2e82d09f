// Package schema contains the Go types for /capnp/schema.capnp, for schemas that import it.
package schema

//go:generate go run ../../../../cmd/vatgen /capnp/schema.capnp
