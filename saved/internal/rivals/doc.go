// Package rivals keeps two nodes of a cluster from serving one kind of durable object from different stores.
//
// Each node watches the other holders of its kinds' names with a [Watch], and fails the calls of a kind while it has a rival. [Shared]
// does that for a shared database, and package home for a file.
//
// A shared store has no ID, because a copy of the database would have the same one, and a restore could change it. Instead, two nodes
// share a store if one of them finds the other among the store's members. One that doesn't, while the other's membership has
// no lapse, has another store.
package rivals

//go:generate go run ../../../cmd/vatgen rivals.capnp
