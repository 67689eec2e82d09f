// Package stop connects nodes and clients to the stop sequence, which is in vat/internal/shutdown, without adding to the
// API of package vat.
package stop
