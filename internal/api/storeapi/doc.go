// Package storeapi has what nodes say to each other about saved objects, and the entries that package saved keeps on disk. vatgen generates it. The
// code that capnpc-go has generated from saved.capnp is in saved/savedapi, for other programs.
package storeapi

//go:generate go run ../../../cmd/vatgen -o $PWD ../../../saved/savedapi/saved.capnp keys.capnp index.capnp origin.capnp grants.capnp archive.capnp
