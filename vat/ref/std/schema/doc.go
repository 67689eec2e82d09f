// Package schema has the types of /capnp/schema.capnp, for schemas that import it.
package schema

//go:generate go run ../../../../cmd/vatgen /capnp/schema.capnp
