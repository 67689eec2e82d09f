package storage

import (
	"context"

	"github.com/vatwork/vatwork/saved/database"
)

// A Pager is a database.Membership whose database needs a multi-statement transaction for a snapshot. Serving must not
// depend on one, because connection poolers in statement mode refuse it.
type Pager interface {
	// Paged returns the store with a Snapshot that has only the entries whose keys begin with a prefix. It reads each page
	// in a separate statement, so its rows are not from a single point in time.
	Paged(prefix string) database.Archive
}

type kindsKey struct{}

// WithKinds tells the Snapshot of a database.Archive that its reader needs only the rows that package archive attributes to
// some kinds. It may then leave out the other rows of the shards. This travels in the context, because programs implement
// and wrap that interface.
func WithKinds(ctx context.Context, kinds []string) context.Context {
	return context.WithValue(ctx, kindsKey{}, kinds)
}

// KindsOf returns the argument of WithKinds. It is empty if the reader needs all rows.
func KindsOf(ctx context.Context) []string {
	kinds, _ := ctx.Value(kindsKey{}).([]string)
	return kinds
}
