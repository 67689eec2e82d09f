package storage

import "github.com/vatwork/vatwork/saved/database"

// A Pager is a database.Membership whose database needs a multi-statement transaction for a snapshot. Serving must not
// depend on one, because connection poolers in statement mode refuse it.
type Pager interface {
	// Paged returns the store with a Snapshot that reads each page in a separate statement. Its rows are therefore not
	// from a single point in time.
	Paged() database.Archive
}
