// Package simapi has the interface of the simulation's objects. It has the code of capnpc-go, which the simulation tests.
package simapi

//go:generate sh -c "go run ../../../cmd/vatgen compile -I.. -o- simapi.capnp | go tool capnpc-go -schemas=false -structstrings=false"
