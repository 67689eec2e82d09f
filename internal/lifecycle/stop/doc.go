// Package stop connects nodes and clients to the stop sequence, which is in vat/shutdown.go, without adding to the API of
// package vat.
package stop
