// Package libraryapi has the interfaces that the tests of package web call from a page.
package libraryapi

//go:generate go run ../../../cmd/vatgen library.capnp
