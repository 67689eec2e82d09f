// Package relays is package saved's access to a vat's relays. A call on a durable object passes two of them, one at its caller and
// one at its host, and a program may call another object with each request. So, unlike vat.Relay, this API creates, connects and
// releases a relay without waiting for the vat's loop, and without go-capnp clients.
//
// The type parameter R is always ref.Ref, which this package can't import.
package relays
