// Package ticketapi has the generated code of ticket.capnp, for the tickets example.
package ticketapi

//go:generate go run ../../../cmd/vatgen ticket.capnp
