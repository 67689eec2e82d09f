// Package savedapi has the code that capnpc-go generates from saved.capnp, for programs that use it. Package saved does not.
package savedapi

//go:generate sh -c "go run ../../cmd/vatgen compile -o- saved.capnp | go tool capnpc-go"
