package mailbox

// A Kind says how an entry is admitted. Calls and messages each have the whole limit. If they shared it, a flood of
// messages would make calls fail, and long-running calls would block the messages that they wait for.
type Kind uint8

const (
	Call          Kind = iota // is refused at the limit, because its caller can handle an error
	Message                   // a one-way message or stream item, whose sender waits at the limit
	Credited                  // such a message whose sender holds credit until it has run. Each vat has its own, so none can starve another.
	UnlimitedCall             // a call that other limits bound
	Uncredited                // a stream item of a two-party peer, which can't be made to wait: see checkItem
	Callback                  // a timer, monitor or function of the object's actor
	Chore                     // a step of the runtime itself, which nothing counts
)

// An Entry is a place in a mailbox. It belongs to one mailbox, and is put only once.
type Entry struct {
	Work any // what to run, for the mailbox's user

	prev, next *Entry
	Bytes      uint32
	Tag        uint32 // for the mailbox's user
	more       int32  // messages of a series beyond the first
	isSeries   bool
	Kind       Kind
	place      place
}

func (x *Entry) amount() Amount { return Amount{1 + int(x.more), int(x.Bytes)} }

// A Series is the Work of an entry that holds several small messages, one after the other in memory. That is only an
// encoding: each message counts by itself, and gets an entry of its own when its turn comes.
type Series interface {
	// Split takes the first message off, and returns an entry with its Work and Bytes. It runs under the mailbox's lock.
	Split() *Entry
}

// NewSeries returns the entry for a series with at least one message.
func NewSeries(s Series, k Kind, n Amount) Entry {
	return Entry{Work: s, Kind: k, Bytes: uint32(n.Bytes), more: int32(n.Count - 1), isSeries: true}
}

// A place says where an entry is.
type place uint8

const (
	outside  place = iota // not put yet, or done
	queued                // waits for its turn
	current               // has the turn
	detached              // still runs, but has given up the turn
)

// A list is a doubly linked list of entries.
type list struct{ head, tail *Entry }

func (l *list) insert(x, prev, next *Entry) {
	if x.prev, x.next = prev, next; prev == nil {
		l.head = x
	} else {
		prev.next = x
	}
	if next == nil {
		l.tail = x
	} else {
		next.prev = x
	}
}

func (l *list) remove(x *Entry) {
	if x.prev == nil {
		l.head = x.next
	} else {
		x.prev.next = x.next
	}
	if x.next == nil {
		l.tail = x.prev
	} else {
		x.next.prev = x.prev
	}
	x.prev, x.next = nil, nil
}
