// Package grants hosts the grants of durable objects: revocable rights that are stored in their objects. Package saved exports
// it to programs, and package references has the links, their terms, and the holders' side.
//
// A grant is a row in a reserved collection of its object, so it commits, moves, and is removed and exported with the object. A
// link that a holder derives is another row, which names its origin. A grant and its derived links are a family. A row is valid as
// long as its whole chain of origins exists, so one deletion revokes a tree, without a read. The rows below it are deleted
// afterward (tidy.go).
//
// Each slot has a [Table] of the grants in use. Every write that deletes or replaces rows tells the table before it is queued
// (change.go), and every reader is listed before it reads (access.go). So a revocation can't miss a reader. Holders and operators
// write without the object's turn (holder.go, admin.go).
package grants
