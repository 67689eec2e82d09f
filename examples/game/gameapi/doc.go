// Package gameapi has the generated code of game.capnp, for the game example.
package gameapi

//go:generate go run ../../../cmd/vatgen game.capnp
