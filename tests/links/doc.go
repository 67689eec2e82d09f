// Package links tests handoffs between two vats whose link is cut, slow or missing, while both reach their introducer. The hosts
// are nodes, or clients that work for a node.
package links

//go:generate go run ../../cmd/vatgen links.capnp
