// Package diskkey declares the keys of all entries that package saved stores, or their prefixes. Every release reads
// them, so none may change.
//
// Each shard of durable objects is a key space of its own, and so is the store of saved references. Some letters
// therefore have two meanings. The SQL in package postgres spells out the ranges of [Objects], [UnfinishedRemovals] and
// [ReceiptQueue].
package diskkey
