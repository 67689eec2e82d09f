// Package api has the interfaces of package serving. It is generated from api.capnp.
package api

//go:generate go run ../../../cmd/vatgen api.capnp
