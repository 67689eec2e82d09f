// Package json contains the Go types for /capnp/compat/json.capnp, for schemas that import it.
package json

//go:generate go run ../../../../cmd/vatgen /capnp/compat/json.capnp
