// Package twoparty identifies peers that know nothing of vat networks, such as go-capnp's package rpc, or the
// TwoPartyVatNetwork of the C++ library.
package twoparty
