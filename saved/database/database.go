package database

import (
	"context"
	"iter"
	"time"

	"github.com/vatwork/vatwork/internal/api/storeapi"
)

// A Database keeps the entries of a store. Its methods may be called from any goroutine. Keys are up to 100 arbitrary bytes, and are
// ordered bytewise.
//
// Only one node uses a Database. For several nodes, see [SharedDatabase].
type Database interface {
	// Get returns the value of a key, or nil if there is none. For a damaged entry, it returns a *DamagedError.
	Get(ctx context.Context, key string) ([]byte, error)
	// Set changes all entries or none. When it returns nil, the changes survive a crash of the machine. Entries without a value are
	// removed. If several have the same key, the last one counts.
	Set(ctx context.Context, entries ...Entry) error
	// Range yields the entries whose keys begin with prefix and are greater than after, in order. The values are valid until the next
	// one. The caller must not call Set during the iteration. A *DamagedError comes with the key of its entry, and further entries can
	// follow. Any other error ends the iteration.
	Range(ctx context.Context, prefix, after string) iter.Seq2[Entry, error]
	Close() error
}

// An Entry is a key with its value.
type Entry struct {
	Key   string
	Value []byte
}

// A DamagedError says that a single entry cannot be read.
type DamagedError struct{ Err error }

func (e *DamagedError) Error() string { return "the entry is damaged: " + e.Err.Error() }
func (e *DamagedError) Unwrap() error { return e.Err }

// A SharedDatabase keeps the entries of a store for several nodes. One of them has it at a time, and hosts all objects. When this node
// stops, or no longer answers, another one takes over.
type SharedDatabase interface {
	// Hold waits until the vat node has the database. The caller must close the result.
	Hold(ctx context.Context, node string) (Held, error)
}

// Held is a shared database that this node has. Once another node has taken over, Set fails, even if this node has not noticed: so
// late writes change nothing.
type Held interface {
	Database // Close leaves the entries to the next node.

	// Err returns nil if no other node can have taken over yet. It is called for each call on an object, and only looks at the clock.
	Err() error
	// Lost returns a channel that is closed when another node can take over, or soon after.
	Lost() <-chan struct{}
}

// Slots is the number of slots into which the keys of objects fall.
const Slots = storeapi.Slots

// A SlotDatabase keeps the entries of objects by key for several nodes. Each slot belongs to one node at a time. Package postgres implements
// it.
type SlotDatabase interface {
	// Join adds a node to those that share the slots. It fails if the database cannot be used.
	Join(ctx context.Context, node string) (Membership, error)
}

// A Membership is a node's membership in the group that shares the slots. Its methods are called one at a time, unless their comments say
// otherwise.
type Membership interface {
	// Interval is the time between two calls of Renew.
	Interval() time.Duration
	// Renew tells the others that this node lives, and returns the owners of the slots. A node that does not renew its membership for long enough
	// loses its slots, even if the database does not answer. Renew also gives up the slots that were closed.
	Renew(ctx context.Context, p Presence) (Ownership, error)
	// Confirm is called when Err of a slot returns an error. It waits until the membership is renewed, and returns nil if this node has had its
	// slots all the time. Any goroutine may call it.
	Confirm(ctx context.Context) error
	// Take makes this node the owner of all given slots that have no owner, and returns them. The caller must close them.
	Take(ctx context.Context, slots []int) (map[int]Held, error)
	// Close ends the membership. The caller closes its slots before that.
	Close() error
}

// A GroupWriter is a Membership that can change several slots with one commit. Implementing it is optional.
type GroupWriter interface {
	// SetTogether tries what Set does for each of the slots, and sets IsDone for those whose changes are on disk. For the others, the caller then
	// calls Set with the same entries, and this attempt must not take effect after that. Any goroutine may call SetTogether.
	SetTogether(ctx context.Context, writes []SlotWrite)
}

// A SlotWrite is the part of one slot in [GroupWriter.SetTogether].
type SlotWrite struct {
	Slot    Held // from Take
	Entries []Entry
	IsDone  bool
}

// A WriteLimiter is a Membership whose database can't take writes of every size. Implementing it is optional.
type WriteLimiter interface {
	// MaxWriteBytes returns how many bytes of keys and values one call of Set can have. Larger writes of objects are refused before they begin. Any
	// goroutine may call it.
	MaxWriteBytes() int
}

// A Presence is what a node tells the others with each renewal.
type Presence struct {
	WantsNone bool     // The node is about to leave, and does not count among those that share the slots.
	Lost      []string // nodes that this one does not reach
	IsAlone   bool     // The node reaches no other member of the cluster, so hardly anybody can call its objects.
	Kinds     []string // that the node serves, in order
}

// Ownership says which nodes share the slots, and which one has each of them.
type Ownership struct {
	Nodes  []string            // in order
	Owners [Slots]string       // "" for a slot that nobody has
	Lost   map[string][]string // what the nodes have said in Presence.Lost
	Alone  []string            // nodes that have set Presence.IsAlone
	Kinds  map[string][]string // what the nodes have said in Presence.Kinds; optional

	// Version grows when a node takes slots, and is the same for all nodes: for example, how often slots were taken so far.
	Version uint64

	// HasFreed is set if this call of Renew has freed the slots of a dead node. Then the other nodes should look, too.
	HasFreed bool
	// Again is set if Renew should be called again sooner than after Interval, because a silent node counts as dead by then.
	Again time.Duration
}
