// Package placement decides which node owns each slot (shard) of durable objects.
//
// There is no leader: the database records the owners. Each node's [Manager] renews its membership there several times a
// second, and then takes free slots or leaves surplus ones. If it stops renewing, other nodes take its slots.
//
//	manager.go  renews the membership, and takes and leaves slots
//	share.go    computes a node's share, and which side of a partition keeps the slots
//	kinds.go    keeps a node on standby while it lacks a kind that others serve
//
// The package knows nothing about a slot's contents. Package keyed implements [Slot].
package placement
