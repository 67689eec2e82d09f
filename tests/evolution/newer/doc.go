// Package newer has the code for the newer version of the schema.
package newer

//go:generate go run ../../../cmd/vatgen shop.capnp
