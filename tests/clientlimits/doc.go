// Package clientlimits tests ClientConfig.Limits, above all that a client loses no message by raising a limit that its nodes haven't
// raised.
package clientlimits

//go:generate go run ../../cmd/vatgen box.capnp
