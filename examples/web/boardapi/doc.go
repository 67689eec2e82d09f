// Package boardapi has the interfaces of a board that visitors of a page draw on.
package boardapi

//go:generate go run ../../../cmd/vatgen -ts board.capnp
