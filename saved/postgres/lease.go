package postgres

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/saved/internal/lock"
)

// Two things protect the entries of a holder. Its lease tells it how long it may run objects without asking the server. Its epoch is a fencing token,
// with which the server refuses writes that come too late all the same.

// A lease is the time for which no other node takes over. All slots of a node share one.
type lease struct {
	takeover time.Duration
	canLapse bool // Queries go on after its end, because a late renewal can show that nobody has taken over: see members.Confirm.
	until    atomic.Pointer[time.Time]
}

// extend records a renewal that was sent at the given time. Other nodes see it later, and wait for Takeover from then on. The lease is a
// tenth shorter, because clocks may run at different speeds.
func (l *lease) extend(sent time.Time) {
	until := sent.Add(l.takeover * 9 / 10)
	l.until.Store(&until)
}

func (l *lease) end() time.Time { return *l.until.Load() }

func (l *lease) isOver() bool {
	until, now := l.end(), time.Now()
	// The monotonic clock may stop while the machine is suspended, and the wall clock can be set back.
	return !now.Before(until) || !now.Round(0).Before(until.Round(0))
}

// An epoch is the number of a holder's claim to the entries of a store or slot. A node that takes over gets the next number, and then statements with an
// earlier number change nothing.
//
// If a connection ends before the server has answered a write, the write may still happen, after later writes. So the holder then takes a new
// number before it continues.
type epoch struct {
	store string

	mu     lock.Lock // guards the fields below; held while the server changes the number
	number int64
	next   int64 // the new number to take, because a write with the old one may still happen; or 0
}

// A fence makes a statement leave out a store or slot, unless its row still has the epoch.
type fence struct {
	Store string `json:"store"`
	Epoch int64  `json:"term"`
}

// outdate makes the holder take a new number before the next statement, if it still has the given one.
func (e *epoch) outdate(number int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.number == number && e.next == 0 {
		// Other nodes count up by one, so only this holder can have set a number that is so far away. It recognizes that if the answer gets lost.
		e.next = number + 1<<20 + rand.Int64N(1<<32)
	}
}

// renumber takes a new epoch. Like a node that takes over, it waits for writes with the old number: they hold FOR KEY SHARE, which conflicts with
// FOR UPDATE, but not with a plain UPDATE.
const renumber = `
WITH old AS MATERIALIZED (SELECT store FROM vatwork_stores WHERE store = $1 AND term IN ($2, $3) FOR UPDATE)
UPDATE vatwork_stores s SET term = $3 FROM old WHERE s.store = old.store`

// current returns the number. If that is outdated, current first takes a new one over c. So earlier writes have ended when it returns, or never happen.
func (e *epoch) current(ctx context.Context, c connection) (int64, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.next != 0 {
		if err := changeOwn(ctx, c, renumber, e.store, e.number, e.next); err != nil {
			return 0, err
		}
		e.number, e.next = e.next, 0
	}
	return e.number, nil
}

// peek returns the number without waiting, unless it is outdated or being changed.
func (e *epoch) peek() (number int64, isUsable bool) {
	if !e.mu.TryLock() {
		return 0, false
	}
	defer e.mu.Unlock()
	return e.number, e.next == 0
}

// fenced runs a statement that returns errLost if the row does not have the given number. It runs the statement again if the holder itself has
// changed the number meanwhile.
func (e *epoch) fenced(ctx context.Context, c connection, statement func(number int64) error) error {
	for tried := int64(-1); ; {
		number, err := e.current(ctx, c)
		if err != nil {
			return err
		}
		if number == tried {
			return errLost
		}
		if err := statement(number); !errors.Is(err, errLost) {
			return err
		}
		tried = number
	}
}

// changeOwn runs a statement that changes a row only while it has the holder's epoch. It returns errLost if nothing has changed.
func changeOwn(ctx context.Context, c connection, statement string, args ...any) error {
	isChanged, err := c.change(ctx, statement, args...)
	if err == nil && !isChanged {
		return errLost
	}
	return err
}
