// Package userapi has the interfaces for the tests of the manual's patterns.
package userapi

//go:generate go run ../../../cmd/vatgen user.capnp
