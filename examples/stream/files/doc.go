// Package files has the generated code of files.capnp, for the stream example.
package files

//go:generate sh -c "go run ../../../cmd/vatgen compile -o- files.capnp | go tool capnpc-go"
