// Package handshakes limits the connections of peers that have not proven who they are.
package handshakes
