// Package bankapi has the generated code of bank.capnp, for the bank example.
package bankapi

//go:generate go run ../../../cmd/vatgen bank.capnp
