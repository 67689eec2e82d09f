package quick

import (
	"bufio"
	"errors"
	"os"
	"sync"
	"time"
)

// A Loan says who reads a connection. Its states:
//
//	byOwner   The goroutine that owns the connection. If it calls Rest: resting.
//	resting   Nobody. The bell is set, so the next bytes wake the owner: byOwner. If a caller begins to wait: byCaller. No bytes were
//	          read ahead, because the bell would not ring for them.
//	byCaller  A caller, until the next frames have come, or it stops waiting: resting.
//
// A caller that reads its own results does not have to be woken. When a goroutine wakes another one, Go's scheduler also wakes a
// thread to look for more work, on a processor that the peer could use. A serial call between two processes takes a third less
// time.
//
// A nil *Loan stands for a connection that callers cannot read.
type Loan struct {
	sock  lendable
	isTLS bool
	in    func() *bufio.Reader // has the bytes that were read ahead

	mu            sync.Mutex // guards what follows
	state         state
	waits         int           // how often callers have waited for the owner, up to worthwhile
	bell          bell          // nil before the first rest
	done          chan struct{} // belongs to the caller that reads
	isInterrupted bool          // the caller has to stop waiting: the deadline of sock has passed
	err           error         // why a caller stopped reading; the owner will stop for the same reason
}

// worthwhile is how many callers have to wait before a connection gets a bell, which takes a file descriptor.
const worthwhile = 16

type state uint8

const (
	byOwner state = iota
	resting
	byCaller
)

// NewLoan returns nil if callers cannot read sock. in returns the buffer of the connection, which reads through TLS if isTLS is true.
func NewLoan(sock any, isTLS bool, in func() *bufio.Reader) *Loan {
	if s, ok := sock.(lendable); ok {
		return &Loan{sock: s, isTLS: isTLS, in: in}
	}
	return nil
}

// IsFree reports whether Read would read now.
func (l *Loan) IsFree() bool {
	if l == nil {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.state == byOwner && l.waits < worthwhile {
		l.waits++
	}
	return l.state == resting
}

// Read calls read, which reads the next frames, for a caller whose results may be among them. It returns false if another goroutine reads, or
// done has an element. Whoever sends that element must call Wake afterwards.
func (l *Loan) Read(done chan struct{}, read func() error) (hasRead bool) {
	if l == nil || !l.borrow(done) {
		return false
	}
	l.giveBack(read())
	return true
}

func (l *Loan) borrow(done chan struct{}) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.state != resting || len(done) > 0 || l.bell.set(false) != nil {
		return false
	}
	l.state, l.done = byCaller, done
	return true
}

// giveBack ends the reading of a caller. err is the result of its last read.
func (l *Loan) giveBack(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isInterrupted {
		l.isInterrupted = false
		_ = l.sock.SetReadDeadline(time.Time{})
		if errors.Is(err, os.ErrDeadlineExceeded) {
			err = nil // Nothing is lost: the next read continues where this one stopped.
		}
	}
	l.state, l.done, l.err = resting, nil, err
	if err != nil || l.hasReadAhead() || l.bell.set(true) != nil {
		l.bell.ring()
	}
}

// Wake ends the wait of Read for done, if there is one.
func (l *Loan) Wake(done chan struct{}) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.state == byCaller && l.done == done {
		l.isInterrupted = true
		_ = l.sock.SetReadDeadline(time.Unix(1, 0))
	}
}

// hasReadAhead reports whether there may be bytes for which no bell would ring. Only the goroutine that reads may call it.
func (l *Loan) hasReadAhead() bool {
	in := l.in()
	if in.Buffered() > 0 || !l.isTLS {
		return in.Buffered() > 0
	}
	// TLS reads whole records, and does not tell whether it has the next one.
	l.sock.hold(true)
	defer l.sock.hold(false)
	_, err := in.Peek(1)
	return !errors.Is(err, os.ErrDeadlineExceeded)
}

// Rest lets callers read for as long as nobody needs the owner, who calls it. It returns the error that has ended their reading, or nil.
func (l *Loan) Rest() error {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.waits < worthwhile || l.hasReadAhead() {
		return nil
	}
	if l.bell == nil {
		b, err := l.sock.newBell()
		if err != nil {
			l.waits = 0 // There may be too many open files. Try again later.
			return nil
		}
		l.bell = b
	}
	if l.bell.set(true) != nil {
		return nil // The connection is closed, as the next read shows.
	}
	for l.state = resting; l.state != byOwner; {
		unlocked(&l.mu, l.bell.wait)
		l.bell.unring()
		if l.state == resting { // Otherwise a caller was faster, and will set or ring the bell.
			l.state = byOwner
		}
	}
	return l.err
}

// End wakes the owner if it rests, because no bell rings when this side closes the connection. The owner itself calls End when it has read
// everything: then isOver is true.
func (l *Loan) End(isOver bool) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.bell == nil:
	case isOver:
		l.bell.close()
		l.bell = nil
	default:
		l.bell.ring()
	}
}
