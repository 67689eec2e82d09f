// Package printing has the interfaces of a printer, for the examples of package vat.
package printing

//go:generate go run ../../cmd/vatgen printing.capnp
