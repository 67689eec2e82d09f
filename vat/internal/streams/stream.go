package streams

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
)

// A Sender is a goroutine, or an object whose methods run one at a time. The zero value means that senders aren't told apart.
type Sender struct {
	Slot   uintptr // an address, which a later sender may get, so a Stream's memory doesn't grow with senders that have ended
	Serial uint64  // tells the senders of one slot apart
}

// A Caller makes a call, or sends an item.
type Caller struct {
	Sender
	For Sender // whose items the call follows if Sender has none; may be zero
}

// A Stream records the items on one reference. It must not be copied.
//
// Each item belongs to two runs: that of the whole reference, and that of its sender. A run ends with the next call that succeeds,
// or with the Reset that returns its error. Any sender's call ends the reference's run, so a stream can be handed from one goroutine
// to another. Only a sender itself ends its run, so goroutines that share a reference can't take each other's errors.
type Stream struct {
	hasFailed atomic.Bool  // failed is set
	open      atomic.Int32 // items in the list

	mu             sync.Mutex // guards what follows, and the runs and items
	id             uint32
	isFinal        bool // see NewFinal
	reportsOnce    bool // see New
	isClosed       bool
	doubt          doubt
	begun          uint64 // the number of the latest item
	renewed        uint64 // what begun was when s got its ID
	delayed        uint64 // what begun was at the latest Link.Delay
	excused        uint64 // what begun was at the latest Excuse
	skipped        uint64 // what begun was when SkipsStuckItems last returned true
	oldest, newest *Item  // a doubly linked list of the items that haven't ended
	all            *run   // of the whole reference; may be nil
	bySender       map[uintptr]*run
	failed         *run      // of the whole reference, if its failure refuses items; otherwise nil
	lost           Loss      // the failure, until the program gets it; may be nil
	waiters        []waiter  // see Link.Await
	earlier        []*Stream // see Continue
}

// A run is a sequence of items that no call has vouched for yet.
type run struct {
	sender       Sender
	after        Attempt // the latest one when it began
	resumed      Attempt // the same for its items since the latest Reset that has found them all ended
	last         uint64  // the number of its latest item
	open         int     // items that haven't ended
	failure      failure
	route        []stop
	hasMoved     bool  // Its items have gone to another object than a later item or call.
	isSpread     bool  // Its items have gone to the members of a group.
	isResumed    bool  // It has such items.
	isReported   bool  // The program has got its error.
	isHandedOver bool  // see Item.HandOver
	link         *Link // for its further items; may be nil
}

func newRun(by Sender) *run { return &run{sender: by, after: Attempt(attempts.Load())} }

type failure struct {
	err    error  // of the first item to fail; nil if none has
	number uint64 // the lowest of a failed item
}

func (f *failure) add(number uint64, err error) {
	if f.err == nil {
		*f = failure{err, number}
	}
	f.number = min(f.number, number)
}

// Init gives s its first ID, which should be random.
func (s *Stream) Init(id uint32) { s.id = max(id, 1) }

// New returns a stream for senders that can't call Reset. Its runs end when a call has returned their error.
func New(id uint32) *Stream { return &Stream{id: max(id, 1), reportsOnce: true} }

// NewFinal returns a stream that has no ID, and reports an error to every later call. It suits a two-party peer, which has no way to
// say that it starts over.
func NewFinal() *Stream { return &Stream{isFinal: true} }

// HasFailed reports whether s refuses items.
func (s *Stream) HasFailed() bool { return s.hasFailed.Load() }

// HasOpenItems reports whether any item hasn't ended.
func (s *Stream) HasOpenItems() bool { return s.open.Load() > 0 }

// IsUnfinished reports whether a sender has items that no call has vouched for.
func (s *Stream) IsUnfinished(by Sender) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.runOfLocked(by) != nil
}

// IsIdle reports whether later calls have nothing to follow.
func (s *Stream) IsIdle() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.doubt == refuted || s.all == nil && len(s.bySender) == 0 && len(s.earlier) == 0
}

// Continue makes the calls that follow s follow earlier, too. That is the stream on a promise which has resolved to the reference of s.
func (s *Stream) Continue(earlier *Stream) {
	if earlier == s {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.earlier = slices.DeleteFunc(append(slices.Clone(s.earlier), earlier), s.absorbLocked)
}

// absorbLocked moves what is left of an earlier stream to s, if its items have ended, and reports whether it has.
func (s *Stream) absorbLocked(earlier *Stream) bool {
	earlier.mu.Lock()
	defer earlier.mu.Unlock()
	from := earlier.all
	if earlier.oldest != nil || len(earlier.earlier) > 0 {
		return false
	} else if from == nil {
		return true
	}
	if s.all == nil {
		s.all = newRun(Sender{})
	}
	s.all.hasMoved = s.all.hasMoved || from.hasMoved || slices.ContainsFunc(from.route, stop.isStale)
	for _, x := range from.route {
		s.all.addStop(x)
	}
	if err := from.err(); err != nil {
		s.all.failure.add(0, err)
		if s.isFinal {
			s.failLocked(s.all)
		}
	}
	return true
}

// Next returns the link for a sender's next item. If there is an error, the item must not be sent.
func (s *Stream) Next(by Caller) (*Link, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failed != nil && s.failed.isHandedOver {
		s.renewLocked()
	}
	own := s.runOfLocked(by.Sender)
	if own != nil && own.isHandedOver {
		s.endLocked(own)
		own = nil
	}
	continues, err := s.begun > s.renewed && (s.all != nil || len(s.bySender) > 0), s.refusalLocked(runs{s.all, own})
	if own != nil && own.link != nil && own.link.ID == s.id && own.link.Continues == continues {
		return own.link, err
	}
	l := &Link{Kind: OfItem, ID: s.id, Continues: continues, stream: s, by: by}
	if own != nil {
		own.link = l
	}
	return l, err
}

// refusalLocked returns why nothing may follow the runs, or nil. The program gets that error.
func (s *Stream) refusalLocked(all runs) error {
	err := cmp.Or(s.failed.err(), all[1].err())
	for _, r := range all {
		if r != nil && s.doubt == certain && (r.hasMoved || slices.ContainsFunc(r.route, stop.hasLeft)) {
			r.hasMoved, err = true, cmp.Or(err, ErrMoved)
		}
	}
	if err != nil && !s.reportsOnce {
		s.reportLocked(all)
	}
	return err
}

// Reset returns the error of the stream, or else that of a sender, and lets s take items again. The error of an item is an Error,
// unless the program has got it before.
func (s *Stream) Reset(by Caller) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.runsLocked(by)
	err := cmp.Or(s.failed.err(), r[1].err())
	if own := cmp.Or(r[1].ifResumed(), s.failed); err != nil && own != nil && !own.isReported {
		err = &Error{err, own.resumed}
	}
	if s.failed != nil || r[0].isSplit() {
		s.renewLocked()
	}
	if slices.ContainsFunc(r[:], (*run).isSplit) {
		err = cmp.Or(err, ErrMoved)
	}
	if err != nil {
		s.reportLocked(runs{1: r[1]})
		s.endLocked(r[1])
	}
	for _, ended := range r {
		if ended != nil && ended.open == 0 {
			ended.isResumed = false
		}
	}
	return err
}

// failLocked makes s refuse items because of r, which has failed.
func (s *Stream) failLocked(r *run) {
	s.failed = cmp.Or(s.failed, r)
	s.hasFailed.Store(true)
}

// renewLocked forgets the failure. Hosts remember the failed ID, so s gets another one.
func (s *Stream) renewLocked() {
	s.reportLocked(runs{s.all})
	s.endLocked(s.all)
	const step = 0x9e3779b1 // odd, so no ID comes twice
	s.id, s.failed, s.renewed = max(s.id+step, 1), nil, s.begun
	s.hasFailed.Store(false)
}

// A Loss is the failure of an item whose error the program may never ask for.
type Loss interface {
	Begin()                // when it begins to stand for the failures of its stream
	End(isDeadLetter bool) // when the program has got the error, or can't get it any more
	IsCanceled() bool      // by the item's context
	IsExcused() bool       // It has ended without a dead letter, because the caller of its method has got an error.
}

// prefersLocked reports whether a new loss replaces the recorded one. A failed stream reports only one dead letter. A
// canceled item may not produce one, so it must not hide the failure of another sender's item.
func (s *Stream) prefersLocked(lost Loss) bool {
	return s.failed == nil || s.lost == nil || s.lost.IsExcused() || s.lost.IsCanceled() && !lost.IsCanceled()
}

// Close says that the program can't get an error from s any more. It returns the failure that the program has missed, or nil.
func (s *Stream) Close() (lost Loss) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isClosed = true
	return s.lost
}

// Excuse says that the program has got the error of its context, so the items that are canceled with it are no Loss.
func (s *Stream) Excuse() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.excused = s.begun
	if s.lost != nil && s.lost.IsCanceled() {
		s.dropLossLocked()
	}
}

func (s *Stream) dropLossLocked() {
	if s.lost != nil {
		s.lost.End(false)
		s.lost = nil
	}
}

// err returns the failure of r, which may be nil.
func (r *run) err() error {
	if r == nil {
		return nil
	}
	return r.failure.err
}

func (r *run) isSplit() bool { return r != nil && (r.hasMoved || r.isSpread) }

// mayFail reports whether r, which may be nil, has anything left to go wrong in this vat.
func (r *run) mayFail() bool {
	return r != nil && (r.open > 0 || r.failure.err != nil || r.hasMoved || len(r.route) > 0)
}

func (s *Stream) runOfLocked(by Sender) *run {
	if r := s.bySender[by.Slot]; r != nil && r.sender == by {
		return r
	}
	return nil
}

// runs are those of the whole Stream, and of a Caller's sender. Each may be nil.
type runs [2]*run

func (s *Stream) runsLocked(by Caller) runs {
	return runs{s.all, cmp.Or(s.runOfLocked(by.Sender), s.runOfLocked(by.For))}
}

// needRunLocked returns the run for a sender's next item.
func (s *Stream) needRunLocked(by Sender) *run {
	r := s.runOfLocked(by)
	if r != nil {
		return r
	}
	if s.bySender == nil {
		s.bySender = map[uintptr]*run{}
	}
	r = newRun(by)
	s.bySender[by.Slot] = r
	return r
}

// reportLocked records that the program gets the error of the runs.
func (s *Stream) reportLocked(all runs) {
	s.dropLossLocked()
	for _, r := range all {
		if r != nil {
			r.isReported = true
		}
		if s.reportsOnce {
			s.endLocked(r)
		}
	}
}

// endLocked makes later items begin a new run in place of r, which may be nil.
func (s *Stream) endLocked(r *run) {
	if s.all == r {
		s.all = nil
	} else if r != nil && s.bySender[r.sender.Slot] == r {
		delete(s.bySender, r.sender.Slot)
	}
}
