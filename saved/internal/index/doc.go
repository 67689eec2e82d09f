// Package index maintains indexes over the state of durable objects, and answers queries. Package indexapi has the formats.
//
// An object's rows are written in the same commit as its state, together with a list of their keys. Rows and lists
// therefore always agree with each other, even after a program without the index has changed the state. One procedure,
// Shard.repairPage, compares the lists with the states and writes the differences. It builds, repairs, scrubs and drops
// indexes.
//
// A shard's mark names the indexes that are complete in it, and a term (see indexapi.Store). A query is answered only if
// all marks have their shards' current terms. A new owner inherits the indexes if the mark has the term before its own.
// Otherwise another program may have written objects, so the owner repairs the shard first.
//
// Inherited indexes are scrubbed, because a program may have changed a function and kept its version. A node checks
// a sample before it marks its shards, and the rest slowly. After one difference, it stops trusting that index in all
// shards that it hasn't checked to the end.
package index
