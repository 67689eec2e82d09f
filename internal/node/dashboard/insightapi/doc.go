// Package insightapi has the interface with which nodes ask each other what they see, for their
// pages.
package insightapi

//go:generate go run ../../../../cmd/vatgen insight.capnp
