// Package commit takes the writes of a node's objects by key to the database. Writes that arrive while a statement is running share the next one,
// which is known as group commit.
//
// The writes of one slot reach the disk in the order in which they were added. A write can depend on earlier ones: it is dropped if one of them has
// failed. So the disk never has a change without those that it was computed from.
package commit
