// Package vaultapi has the generated code of vault.capnp, for tests of narrowed references.
package vaultapi

//go:generate go run ../../../cmd/vatgen vault.capnp
