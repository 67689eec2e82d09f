// Package walletapi has the interface and the accounts for tests of messages between durable objects, and lets tests run code
// in any durable object, such as to make grants.
package walletapi

//go:generate go run ../../../cmd/vatgen wallet.capnp
