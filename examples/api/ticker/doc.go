// Package ticker has the code that vatgen generates for the stream example's subscriptions.
package ticker

//go:generate go run ../../../cmd/vatgen ticker.capnp
