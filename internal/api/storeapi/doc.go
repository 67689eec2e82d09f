// Package storeapi has what nodes say to each other about saved objects, and the entries that package saved keeps on disk. vatgen generates it.
package storeapi

//go:generate go run ../../../cmd/vatgen saved.capnp keys.capnp index.capnp origin.capnp grants.capnp archive.capnp
