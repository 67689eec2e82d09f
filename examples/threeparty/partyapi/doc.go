// Package partyapi has the generated code of threeparty.capnp, for the threeparty example.
package partyapi

//go:generate sh -c "go run ../../../cmd/vatgen compile -o- threeparty.capnp | go tool capnpc-go"
