// Package ticker has the code that vatgen generates for the subscription example.
package ticker

//go:generate go run ../../../cmd/vatgen ticker.capnp
