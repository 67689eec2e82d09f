// Package greeting has the object that `vatnode publish` publishes, for trying things out.
package greeting

//go:generate go run ../../../cmd/vatgen greeting.capnp
