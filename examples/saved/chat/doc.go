// Package chat has the generated code of chat.capnp, for the examples and tests of package saved.
package chat

//go:generate go run ../../../cmd/vatgen chat.capnp
