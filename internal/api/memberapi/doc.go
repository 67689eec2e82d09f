// Package memberapi has the interface through which a listening client asks a node about the cluster's members.
package memberapi

//go:generate go run ../../../cmd/vatgen members.capnp
