// Package sqldb is a database/sql driver for a synctest bubble. It runs the statements that package saved/postgres sends
// for durable objects, with PostgreSQL's row locks, and can delay, lose or break each one at any stage.
//
// Use it only to test that package's own leases and fencing. Package memdb replaces saved/postgres as a whole, and is the
// database of all other simulations.
package sqldb
