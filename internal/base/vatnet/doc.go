// Package vatnet contains the generated code for transport/vatnet.capnp, the schema of Vatwork's network layer. See
// package transport and docs/contributing/wire.md.
//
// The vatnet.capnp in this directory is also generated. It is a copy of that schema, with Go annotations added.
package vatnet
