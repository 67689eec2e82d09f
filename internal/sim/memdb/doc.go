// Package memdb is a shared database in memory for a synctest bubble. It has the leases, fencing and default timeouts of
// package saved/postgres, and the faults of a database server.
package memdb
