// Package depth tests deeply nested values on every way into a node: each is served or refused, and each acknowledged write
// loads again.
package depth

//go:generate go run ../../cmd/vatgen tree.capnp
