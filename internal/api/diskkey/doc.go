// Package diskkey declares the keys of all entries that package saved stores, or their prefixes. Every release reads
// them, so none may change.
//
// Each shard of durable objects is a key space of its own, and so is the store of saved references. Some letters
// therefore have two meanings. The SQL in package postgres spells out the ranges of [Objects], [UnfinishedRemovals] and
// [ReceiptQueue].
//
// # Adding data
//
//   - Data that every object has goes in struct Object of storeapi/saved.capnp. Run go generate, and write it in storage.ObjectEntry.
//   - Optional data gets its own entry. Its key is a letter, perhaps a timestamp, and the object's ID, as package archive expects.
//     Declare the letter here, and pin it in this package's test. keyed's record.remove must remove the entry. Keys that begin with z
//     belong to no object.
//   - Nodes share facts about shards through the column holder: see formatPresence in package postgres. Don't add a column, because
//     two versions use the table during a rolling upgrade.
//   - Only the stores of saved.Open have a version.
package diskkey
