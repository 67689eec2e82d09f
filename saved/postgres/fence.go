package postgres

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// A fence makes a statement leave out a store or slot, unless its row is still as the holder knows it.
type fence struct {
	Store       string `json:"store"`
	Epoch       int64  `json:"term"`
	Holder      string `json:"holder"` // A database that has lost a takeover gives the same epoch to another node.
	Incarnation string `json:"incarnation"`
}

// incarnationOf returns SQL that identifies one run of a server together with one copy of each table; stores names
// vatwork_stores. It changes with a restart, a failover and a restore of either table: with every event after which
// acknowledged writes may be missing. Objects must then not continue from memory, or they would store a state that never
// existed.
func incarnationOf(stores string) string {
	return `concat(` + entriesCopy + `, ';', pg_relation_filenode(` + stores + `), ' ', extract(epoch FROM pg_postmaster_start_time()))`
}

// entriesCopy is SQL that identifies one copy of vatwork_entries. The file's path includes the database's OID, which is
// all that distinguishes a copy made by CREATE DATABASE with TEMPLATE. The names are resolved at run time, after the
// statement has waited for its locks. A restore without a transaction adds the primary key last, so the value changes
// again when the rows are complete, and no write succeeds before that.
const entriesCopy = `(SELECT concat(pg_relation_filepath(TO_REGCLASS('vatwork_entries')), TO_REGCLASS('vatwork_entries_pkey') IS NULL))`

// hasSameEntries reports whether two incarnations have the same copy of vatwork_entries.
func hasSameEntries(a, b string) bool {
	a, _, _ = strings.Cut(a, ";")
	b, _, _ = strings.Cut(b, ";")
	return a == b
}

var (
	// rowIncarnation is for statements that read vatwork_stores as s. It is exact even if they had to wait for a
	// restore to finish, because it uses the table that they have locked.
	rowIncarnation     = incarnationOf("s.tableoid")
	currentIncarnation = incarnationOf("'vatwork_stores'")
)

// durably is a condition that is always true, and makes the commit wait for the disk and for synchronous standbys,
// whatever the session's settings are. Every change that nodes rely on has it.
const durably = `CASE WHEN current_setting('synchronous_commit') IN ('on', 'remote_apply') THEN true
	ELSE set_config('synchronous_commit', 'on', true) = 'on' END`

// An epoch is the number of a holder's claim to the entries of a store or slot. A node that takes over gets a higher
// number, and then statements with an earlier number change nothing.
//
// If a connection ends before the server has answered a write, the write may still happen, after later writes. So the
// holder then takes a new number before it continues.
type epoch struct {
	stride    int64                   // see indexapi.Stride
	lastWrite atomic.Pointer[receipt] // nil before the first one

	mu    sync.Mutex // guards the fields below; never held during a statement, which may hang
	fence fence
	next  int64 // the new number to take, because a write with the old one may still happen; or 0
}

// A receipt identifies a row that an acknowledged write has stored. The zero receipt matches no row.
type receipt struct {
	key         []byte
	transaction int64
}

// outdate makes the holder take a new number before the next statement, if it still has the given one.
func (e *epoch) outdate(number int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.fence.Epoch == number && e.next == 0 {
		e.next = number + e.stride // No later claim of the same holder has this number: see nextEpoch.
	}
}

// peek returns the fence. next is not 0 if it is outdated.
func (e *epoch) peek() (f fence, next int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.fence, e.next
}

// renumber takes a new epoch. Like a node that takes over, it waits for writes with the old number: they hold FOR KEY
// SHARE, which conflicts with FOR UPDATE, but not with a plain UPDATE. It is idempotent.
const renumber = `
WITH old AS MATERIALIZED (SELECT store FROM vatwork_stores WHERE store = $1 AND term IN ($2, $3) AND holder = $4 FOR UPDATE)
UPDATE vatwork_stores s SET term = $3 FROM old WHERE s.store = old.store AND ` + durably

// current returns the fence. If that is outdated, current first takes a new number over c. So earlier writes have
// ended when it returns, or never happen.
func (e *epoch) current(ctx context.Context, c connection) (fence, error) {
	for {
		f, next := e.peek()
		if next == 0 {
			return f, nil
		}
		err := changeOwn(ctx, c, renumber, f.Store, f.Epoch, next, f.Holder)
		e.mu.Lock()
		isFirst := e.next == next // Other callers may have been faster.
		if isFirst && err == nil {
			e.fence.Epoch, e.next = next, 0
		}
		e.mu.Unlock()
		if err != nil && (isFirst || !errors.Is(err, errLost)) {
			return fence{}, err
		}
	}
}

// fenced runs a statement that returns errLost if the row does not match the given fence. It runs the statement again
// if the holder itself has changed the number meanwhile, or can resume in a new incarnation.
func (e *epoch) fenced(ctx context.Context, c connection, statement func(fence) error) error {
	for tried := (fence{}); ; {
		f, err := e.current(ctx, c)
		if err == nil && f == tried {
			f, err = e.resume(ctx, c, f)
		}
		if err != nil {
			return err
		}
		if err := statement(f); !errors.Is(err, errLost) {
			return err
		}
		tried = f
	}
}

// resume returns the fence for the database's new incarnation, if that has the holder's last write, and therefore all
// earlier ones. Otherwise it returns errLost. Before the first write, the holder's row stands in for it, unless
// vatwork_entries was replaced: that table may be older than the row.
func (e *epoch) resume(ctx context.Context, c connection, old fence) (fence, error) {
	last := receipt{key: []byte{}, transaction: -1}
	if r := e.lastWrite.Load(); r != nil {
		last = receipt{append([]byte{}, r.key...), r.transaction}
	}
	f := old
	err := c.queryRow(ctx, `
		SELECT `+rowIncarnation+` FROM vatwork_stores s WHERE store = $1 AND holder = $2 AND ($4::bigint < 0 OR EXISTS (
			SELECT FROM vatwork_entries e WHERE e.store = $1 AND key = $3 AND e.xmin::text::bigint = $4::bigint % 4294967296))`,
		f.Store, f.Holder, last.key, last.transaction).Scan(&f.Incarnation)
	if errors.Is(err, sql.ErrNoRows) || err == nil && (f == old || last.transaction < 0 && !hasSameEntries(f.Incarnation, old.Incarnation)) {
		return old, errLost
	}
	if err == nil {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.fence.Incarnation = f.Incarnation
	}
	return f, err
}

// noteWrite records an acknowledged write. before is lastWrite at its start: if another write has ended since, the
// order of their commits is unknown.
func (e *epoch) noteWrite(before *receipt, p part, transaction int64) {
	r := &receipt{}
	for _, e := range slices.Backward(p.entries) {
		if e.Value != nil {
			*r = receipt{[]byte(e.Key), transaction}
			break
		}
	}
	if !e.lastWrite.CompareAndSwap(before, r) {
		e.lastWrite.Store(&receipt{})
	}
}

// changeOwn runs a statement that changes a row only while it matches the holder's fence. It returns errLost if nothing
// has changed.
func changeOwn(ctx context.Context, c connection, statement string, args ...any) error {
	isChanged, err := c.change(ctx, statement, args...)
	if err == nil && !isChanged {
		return errLost
	}
	return err
}
