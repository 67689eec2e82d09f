// Package habits tests that Go's ordinary habits lose no work and break no rule of the runtime: a deferred cancel, an unused
// result, a timeout interceptor, a nil pointer as an error, a locked thread.
package habits

//go:generate go run ../../cmd/vatgen shop.capnp
