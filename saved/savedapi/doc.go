// Package savedapi contains the capnpc-go code for saved.capnp. Most programs should use package saved instead.
package savedapi

//go:generate sh -c "go run ../../cmd/vatgen compile -o- saved.capnp | go tool capnpc-go"
