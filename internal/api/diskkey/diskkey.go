package diskkey

// The comments show what follows each prefix, and then the value. ID is an object's 16-byte ID. TIME and NUMBER have
// 8 bytes, and sort in ascending order.

// Objects is the prefix of an object's main entry, both in shards and among saved references.
const Objects = "o" // ID: a storeapi.Object

// Entries in a shard that belong to one object. Package archive finds that object by the ID's position, so a new prefix
// must be one byte, followed by ID or TIME ID.
const (
	OwnEntries         = "e" // ID KEY: the program's data, including collections and grants
	WakeTimes          = "t" // ID: the time of the next call of Wake
	WakeQueue          = "w" // TIME ID: the same, ordered by time
	ReminderLists      = "n" // ID: the named reminders
	ReminderQueue      = "m" // TIME ID NAME: the same, ordered by time
	Receipts           = "i" // ID DIGEST: the outcome of a call, by a digest of its method and idempotency key
	ReceiptQueue       = "x" // TIME ID DIGEST: KIND/KEY of a receipt's object, ordered by expiry
	UnfinishedRemovals = "u" // ID: KIND/KEY of an object that still has entries to delete
)

// Entries in a shard that belong to a kind. Removing an object keeps its events and messages.
const (
	FeedBounds = "b" // KIND: a storeapi.Bounds. On PostgreSQL, KIND/ is the witness of the kind's index mark.
	Events     = "f" // KIND/NUMBER: a storeapi.Event
	Outbox     = "q" // KIND/NUMBER: a storeapi.Message from that kind. KIND alone: an upper bound of its numbers.
	Inbox      = "d" // KIND/SENDERKIND/SENDERSHARD: the intervals of message numbers that were delivered
	Indexes    = "j" // KIND/ and more: see indexapi.Prefix

	// Only shard 0 has these.
	Homes      = "h" // KIND: which node's file holds the kind. Exports leave it out.
	Incomplete = "!" // KIND: present while the kind is being imported or removed. It must sort before all other keys.
)

// Complete keys of entries that belong to the shard itself.
const (
	LastScan       = UnfinishedRemovals // the time of the last scan for removals that earlier releases left unfinished
	EventSweeper   = "zf"               // the time since which the events' expiry.Sweeper waits for the clock to settle
	ReceiptSweeper = "zx"               // the same for receipts
	Permits        = "zl"               // also among saved references: calls through links may be running at other nodes
	Probe          = "zprobe"           // a test write, which is deleted at once.
)

// Entries in the store of saved references. DIGEST identifies a reference.
const (
	References     = "r" // DIGEST: a storeapi.Reference
	RemovedObjects = "g" // ID: a storeapi.Object, until its OnRemove has succeeded

	// These are indexes, whose values mean nothing.
	ReferencesByObject = "i" // ID DIGEST
	ReferencesByOrigin = "c" // the digest of the reference whose holder has saved this one, then DIGEST
	ReferencesByRoot   = "t" // the digest of the first reference in the chain of origins, then DIGEST
	ReferencesByExpiry = "x" // TIME DIGEST

	// These are complete keys.
	StoreKey         = "key"     // the seed of the store's private key
	StoreVersion     = "version" // the format of the store's entries
	ReferenceSweeper = "z"       // like EventSweeper
)
