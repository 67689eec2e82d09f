// Package party has the code that vatgen generates for the threeparty example.
package party

//go:generate go run ../../../cmd/vatgen -o ../../api/party ../../threeparty/partyapi/threeparty.capnp
