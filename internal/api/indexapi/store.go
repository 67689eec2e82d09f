package indexapi

import (
	"context"

	"github.com/vatwork/vatwork/internal/api/storeapi"
)

// A Provider is a database.Membership whose database may support indexes. If it does, its shards implement Held, and
// store the entries with Prefix in one common range.
type Provider interface {
	Indexes() Store // nil without support
}

// A Store reads the index entries of all shards, whoever owns them. It is safe for concurrent use.
type Store interface {
	// Prepare is called by a program that declares indexes, before it takes shards. Its terms then advance by the stride.
	Prepare(ctx context.Context, stride Stride) error
	// Marks returns a consistent snapshot of a kind's marks, and of the terms.
	Marks(ctx context.Context, kind Layout) (*Marks, error)
	// Scan returns a consistent snapshot of some rows, which includes all acknowledged writes.
	Scan(ctx context.Context, s Scan) (Scanned, error)
	// Sample returns a consistent snapshot of a few objects of a kind: see SampleOf.
	Sample(ctx context.Context, kind Layout) ([]Sampled, error)
}

// Held is a shard that this node owns.
type Held interface {
	// Terms returns the term that came directly before this node took the shard, and the term of its next write. The
	// latter can change while the node owns the shard.
	Terms() (previous, current string)
}

// Marks is the result of Store.Marks.
type Marks struct {
	Generation string
	Tables     string // identifies the tables even after they were rewritten, which changes the origin of terms; optional
	Shards     [storeapi.Slots]struct {
		Term string
		Mark []byte // nil if there is none
	}
}

// PageBytes is the total size of objects after which a Scan stops.
const PageBytes = 1 << 20

// A Scan selects the rows whose keys are at least From and less than To.
type Scan struct {
	From, To   string
	Descending bool
	Limit      int
	Notices    string // the prefix of the index's notices
	First      string // a prefix of which the first key is wanted; optional
}

// Scanned is the result of Store.Scan.
type Scanned struct {
	Generation string
	Notice     string // the value of the first notice, or ""
	First      string // see Scan.First; "" if there is none
	Rows       []ScannedRow
	bytes      int
}

// A ScannedRow is a row's key with its object's entry, which is nil if it is missing or damaged.
type ScannedRow struct {
	Key    string
	Object []byte
}

// Add appends a row.
func (s *Scanned) Add(key string, object []byte) {
	s.Rows = append(s.Rows, ScannedRow{key, object})
	s.bytes += len(object)
}

// IsFull reports whether a scan has reached its limit or PageBytes, so that more rows may follow.
func (s *Scanned) IsFull(limit int) bool { return len(s.Rows) >= limit || s.bytes >= PageBytes }
