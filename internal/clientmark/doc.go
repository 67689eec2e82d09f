// Package clientmark distinguishes a client that listens from other vats with an address.
//
// Such a client is often behind a NAT. Peers therefore dial it only briefly, and otherwise treat it like any client.
package clientmark
