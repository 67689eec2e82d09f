// Package testapi has the interface of the engine's own tests, and of those against other implementations. It has the code of
// capnpc-go, which many of them test.
package testapi

//go:generate sh -c "go run ../../../cmd/vatgen compile -o- testapi.capnp | go tool capnpc-go -structstrings=false"
