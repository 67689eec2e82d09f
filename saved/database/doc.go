// Package database defines the storage interfaces for package saved. A [Database] or [SharedDatabase] stores saved
// references, and a [SlotDatabase] stores durable objects. Package saved/postgres implements the last two.
package database
