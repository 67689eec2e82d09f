package commit

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/vatwork/vatwork/internal/base/syncutil"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/storage"
)

// A Write changes entries of one slot, all or none. Set its exported fields before SlotQueue.Add.
type Write struct {
	Entries []database.Entry
	After   []*Write      // earlier writes in the same slot queue that this one depends on; may have nil elements
	Ended   []func(error) // called before Wait returns; they must not block

	size int
	done chan struct{}
	err  error // set before done is closed, and early for a write that is dropped
}

// Failed returns a write that has ended with err.
func Failed(err error) *Write {
	w := &Write{done: make(chan struct{})}
	w.end(err)
	return w
}

// Wait returns nil once w is on disk, or if w is nil. After an error, w may be there all the same. All earlier writes of its slot queue have ended, too.
func (w *Write) Wait() error {
	if w == nil {
		return nil
	}
	<-w.done
	return w.err
}

// IsPending reports whether Wait would block.
func (w *Write) IsPending() bool {
	if w == nil {
		return false
	}
	select {
	case <-w.done:
		return false
	default:
		return true
	}
}

// Size returns roughly how much memory w takes while it waits.
func (w *Write) Size() int { return w.size }

func (w *Write) end(err error) {
	for _, f := range w.Ended {
		f(err)
	}
	w.Entries, w.After, w.Ended, w.err = nil, nil, nil, err
	close(w.done)
}

// A Queue has the writes of a node.
type Queue struct {
	Group database.GroupWriter // nil if the database writes only one slot at a time

	Observe func(seconds float64) // gets the duration of each group's commit; may be nil

	mu        sync.Mutex   // guards the fields below, and those of the slot queues
	ready     []*SlotQueue // with waiting writes, and none on their way
	hasSender bool         // see send
}

// A SlotQueue has the writes of a slot.
type SlotQueue struct {
	Queue *Queue
	Held  database.Held
	Set   func(context.Context, ...database.Entry) error // calls Held.Set

	waiting []*Write
	isBusy  bool // it is in Queue.ready, or has writes on their way
}

// overhead is what a write and each of its entries count for besides keys and values.
const overhead = 64

// Add adds a write, and returns at once.
func (l *SlotQueue) Add(w *Write) {
	l.add(w)
	l.Flush()
}

// lazyPatience is how long a write from AddLazily waits for another one of its slot.
const lazyPatience = 50 * time.Millisecond

// AddLazily is like Add for a write that nobody waits for. If it can, it goes with the slot's next write, which saves a fence.
func (l *SlotQueue) AddLazily(w *Write) {
	if isFirst := l.add(w); isFirst {
		time.AfterFunc(lazyPatience, l.Flush)
	}
}

// Flush lets the waiting writes go with one of the next statements.
func (l *SlotQueue) Flush() {
	l.Queue.mu.Lock()
	defer l.Queue.mu.Unlock()
	if len(l.waiting) > 0 && !l.isBusy {
		l.readyLocked()
	}
}

func (l *SlotQueue) add(w *Write) (isFirst bool) {
	w.done, w.size = make(chan struct{}), overhead
	for _, e := range w.Entries {
		w.size += overhead + len(e.Key) + len(e.Value)
	}
	l.Queue.mu.Lock()
	defer l.Queue.mu.Unlock()
	l.waiting = append(l.waiting, w)
	return len(l.waiting) == 1 && !l.isBusy
}

func (l *SlotQueue) readyLocked() {
	q := l.Queue
	l.isBusy = true
	q.ready = append(q.ready, l)
	if !q.hasSender {
		q.hasSender = true
		go q.send()
	}
}

const (
	// groupBytes is the size up to which writes share a statement. A larger write goes alone.
	groupBytes = 1 << 20

	// patience is how long the writes of other slots wait for a running statement. The longer they do, the more of them share the next one.
	patience = 10 * time.Millisecond
)

// send writes one group after the other, until no write waits. If a group takes long, another goroutine goes on with the next one.
func (q *Queue) send() {
	for {
		syncutil.Gather(q.countReady)
		group := q.take()
		if len(group) == 0 {
			return
		}
		relief := time.AfterFunc(patience, q.send)
		began := time.Now()
		q.write(group)
		if q.Observe != nil {
			q.Observe(time.Since(began).Seconds())
		}
		if !relief.Stop() {
			return
		}
	}
}

func (q *Queue) countReady() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.ready)
}

// A batch is the part of one slot queue in a group.
type batch struct {
	queue  *SlotQueue
	writes []*Write
}

// take returns the next group. If that is empty, the sender has to end.
func (q *Queue) take() (group []batch) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for size := 0; len(q.ready) > 0; q.ready = q.ready[1:] {
		l, n := q.ready[0], 0
		for ; n < len(l.waiting) && (size == 0 || size+l.waiting[n].size <= groupBytes); n++ {
			size += l.waiting[n].size
		}
		if n == 0 {
			break
		}
		group = append(group, batch{l, l.waiting[:n:n]})
		if l.waiting = l.waiting[n:]; len(l.waiting) == 0 {
			l.waiting = nil
		}
	}
	q.hasSender = len(group) > 0
	return group
}

// write writes a group in one statement. Slots for which that fails get a statement of their own, and its outcome counts.
func (q *Queue) write(group []batch) {
	all := make([]database.SlotWrite, len(group))
	for i, b := range group {
		all[i] = database.SlotWrite{Slot: b.queue.Held, Entries: b.prepare()}
	}
	if len(group) > 1 && q.Group != nil {
		q.Group.SetTogether(context.Background(), all)
	}
	var alone sync.WaitGroup
	for i, b := range group {
		set := func() { b.end(b.queue.Set(context.Background(), all[i].Entries...)) }
		switch {
		case all[i].IsDone || len(all[i].Entries) == 0:
			b.end(nil)
		case i == len(group)-1:
			set()
		default:
			alone.Go(set)
		}
	}
	alone.Wait()
}

// prepare drops the writes that depend on a failed one, and returns the last change of each entry in the others.
func (b batch) prepare() []database.Entry {
	count := 0
	for _, w := range b.writes {
		count += len(w.Entries)
	}
	entries := make([]database.Entry, 0, count)
	for _, w := range b.writes {
		for _, earlier := range w.After { // If it is in this batch and was not dropped, it shares the fate of w.
			if earlier != nil {
				w.err = cmp.Or(w.err, earlier.err)
			}
		}
		if w.err == nil {
			entries = append(entries, w.Entries...)
		}
	}
	return storage.LastChanges(entries)
}

// end ends the writes in their order, dropped ones included, and lets the next ones of the slot queue go.
func (b batch) end(err error) {
	for _, w := range b.writes {
		w.end(cmp.Or(w.err, err))
	}
	l := b.queue
	l.Queue.mu.Lock()
	defer l.Queue.mu.Unlock()
	if l.isBusy = false; len(l.waiting) > 0 {
		l.readyLocked()
	}
}
