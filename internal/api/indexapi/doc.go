// Package indexapi has the formats of indexes over durable objects: their keys, stored entries, queries and cursors, and
// the interface of a database that supports them. Package saved/internal/index maintains the indexes.
package indexapi
