// Package clientmark distinguishes clients, including those that listen, from other vats.
//
// A client that listens is often behind a NAT. Peers therefore dial it only briefly, and otherwise treat it like any client.
package clientmark
