// Package directoryapi has the code that vatgen generates for the directory of names.
package directoryapi

//go:generate go run ../../../cmd/vatgen names.capnp
