package database

import (
	"context"
	"iter"
	"time"

	"github.com/vatwork/vatwork/internal/api/storeapi"
)

// A Database holds a store's entries. It is safe for concurrent use. Keys are up to 100 arbitrary bytes, ordered
// bytewise.
//
// Only one node uses a Database. For several nodes, see [SharedDatabase].
type Database interface {
	// Get returns the value of a key, or nil if there is none. For a damaged entry, it returns a *DamagedError.
	Get(ctx context.Context, key string) ([]byte, error)
	// Set writes the entries atomically. When it returns nil, the changes survive a machine crash. Entries without a
	// value are deleted. For duplicate keys, the last entry wins.
	Set(ctx context.Context, entries ...Entry) error
	// Range yields the entries whose keys begin with prefix and are greater than after, in order. Each value is valid
	// until the next is yielded. The caller must not call Set while iterating. A *DamagedError comes with its entry's
	// key, and more entries can follow. Any other error ends the iteration.
	Range(ctx context.Context, prefix, after string) iter.Seq2[Entry, error]
	Close() error
}

// An Entry is a key-value pair.
type Entry struct {
	Key   string
	Value []byte
}

// A DamagedError reports a single unreadable entry.
type DamagedError struct{ Err error }

func (e *DamagedError) Error() string { return "the entry is damaged: " + e.Err.Error() }
func (e *DamagedError) Unwrap() error { return e.Err }

// A SharedDatabase holds a store's entries for several nodes. One node at a time owns it and hosts all objects. If that
// node stops or becomes unresponsive, another takes over.
type SharedDatabase interface {
	// Hold blocks until the given node owns the database. The caller must close the result.
	Hold(ctx context.Context, node string) (Held, error)
}

// Held is a shared database that this node owns. Writes are fenced: once another node has taken over, Set fails, even
// if this node has not noticed.
type Held interface {
	Database // Close releases the entries to the next node.

	// Err returns nil if no other node can have taken over yet. It runs for every call on an object, and only reads the
	// clock.
	Err() error
	// Lost returns a channel that is closed when another node can take over, or soon after.
	Lost() <-chan struct{}
}

// Slots is the number of shards that object keys map to.
const Slots = storeapi.Slots

// A SlotDatabase holds the entries of durable objects for several nodes. Each shard (slot) belongs to one node at a
// time. Package postgres implements it.
type SlotDatabase interface {
	// Join adds a node to the group that owns the shards. It fails if the database is unusable.
	Join(ctx context.Context, node string) (Membership, error)
}

// A Membership is a node's membership in the group that owns the shards. Its methods are called one at a time, unless
// noted otherwise.
type Membership interface {
	// Interval is the time between calls to Renew.
	Interval() time.Duration
	// Renew is the node's heartbeat, and returns the shards' owners. A node that does not renew for long enough loses
	// its shards, even if the database is unresponsive. Renew also releases the shards that were closed.
	Renew(ctx context.Context, p Presence) (Ownership, error)
	// Confirm is called when a shard's Err returns an error. It waits until the membership is renewed, and returns nil
	// if this node owned its shards throughout. Any goroutine may call it.
	Confirm(ctx context.Context) error
	// Take acquires those of the given shards that have no owner, and returns them. The caller must close them.
	Take(ctx context.Context, slots []int) (map[int]Held, error)
	// Close leaves the group. The caller closes its shards first.
	Close() error
}

// A GroupWriter is a Membership that can write several shards in one commit. Implementing it is optional.
type GroupWriter interface {
	// SetTogether attempts a Set for each shard, and sets IsDone for those whose changes are on disk. For the others,
	// the caller then calls Set with the same entries, and this attempt must not take effect after that. Any goroutine
	// may call SetTogether.
	SetTogether(ctx context.Context, writes []SlotWrite)
}

// A SlotWrite is one shard's part of [GroupWriter.SetTogether].
type SlotWrite struct {
	Slot    Held // from Take
	Entries []Entry
	IsDone  bool
}

// A WriteLimiter is a Membership whose database limits the size of writes. Implementing it is optional.
type WriteLimiter interface {
	// MaxWriteBytes returns the maximum total size of keys and values in one Set. Larger object writes are rejected up
	// front. Any goroutine may call it.
	MaxWriteBytes() int
}

// A Presence is the status that a node reports with each renewal.
type Presence struct {
	WantsNone bool     // The node is about to leave, and wants no shards.
	Lost      []string // nodes that this one can't reach
	IsAlone   bool     // The node can't reach any other member, so few callers can reach its objects.
	Kinds     []string // kinds that the node serves, sorted
}

// Ownership lists the participating nodes and each shard's owner.
type Ownership struct {
	Nodes  []string            // sorted
	Owners [Slots]string       // "" for an unowned shard
	Lost   map[string][]string // each node's Presence.Lost
	Alone  []string            // nodes that have set Presence.IsAlone
	Kinds  map[string][]string // each node's Presence.Kinds; optional

	// Members lists all participating nodes, including those that want no shards. It must lack this node if the node has lost its
	// membership since the last Renew. It is optional, but without it, nodes don't notice others that have a different store.
	Members []string

	// Version increases when a node takes shards, and is the same for all nodes: for example, a count of acquisitions.
	Version uint64

	// HasFreed is set if this Renew freed a dead node's shards. The other nodes should then check, too.
	HasFreed bool
	// Again, if set, is a delay shorter than Interval until the next Renew, when a silent node will count as dead.
	Again time.Duration
}
