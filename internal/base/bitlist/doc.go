// Package bitlist reads and writes lists of Bool of any length. go-capnp's own accessors panic beyond 4,194,304 elements.
package bitlist
