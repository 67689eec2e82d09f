// Package api has the Cap'n Proto interfaces of the workloads' actors. It is generated from api.capnp.
package api

//go:generate go run ../../../cmd/vatgen api.capnp
