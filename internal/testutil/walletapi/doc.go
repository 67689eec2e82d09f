// Package walletapi has the interface and the accounts for tests of messages between durable objects.
package walletapi

//go:generate go run ../../../cmd/vatgen wallet.capnp
