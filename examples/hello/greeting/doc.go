// Package greeting has the generated code of greeting.capnp, for the hello example.
package greeting

//go:generate sh -c "go run ../../../cmd/vatgen compile -o- greeting.capnp | go tool capnpc-go"
