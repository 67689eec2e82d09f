// Package home lets one node serve objects by key from a file of its own.
//
// The first node that serves a kind stays its home, even while it does not answer. The directory of names is not enough for that: both halves of a split
// cluster can publish a name, and a name ends with its node. So all members remember the homes (see package owners), and a [File] records
// the kinds that were served from it. conflict.go handles two files that were served apart.
// A [SoleOwner] gives all slots of a File to its node.
package home
