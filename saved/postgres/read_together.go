package postgres

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/base64"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/internal/base/syncutil"
)

// Bounds of a statement that reads for several callers. They keep one caller's data from delaying the others.
const (
	maxSharedReads = 256
	maxSharedBytes = 16 << 10 // of a value; a larger one gets a statement of its own

	// readPatience is how long reads wait for a running statement. The longer they do, the more of them share the next one.
	readPatience = 10 * time.Millisecond
)

// readFunction returns one row that describes the server, and one for each of the wanted entries that exists, with its
// position. The value is null if it is too large. As in scanFunction, the lookup is an ordered range.
//
// Its arguments are like those of writeFunction. The first has STORE:KEY for each entry, separated by spaces.
var readFunction = &function{
	name:       "vatwork_read_1",
	parameters: "text, text",
	results:    "place bigint, found bytea, is_replica bool, server text",
	settings:   "SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_sort = off SET jit = off",
	statement: `
SELECT 0::bigint, NULL::bytea, ` + serverColumns + `
UNION ALL SELECT n, CASE WHEN octet_length(value) <= ` + strconv.Itoa(maxSharedBytes) + ` THEN value END, NULL, NULL FROM (
	SELECT n, (SELECT $2::text::text[])[split_part(entry, ':', 1)::int] AS store, decode(split_part(entry, ':', 2), 'base64') AS key
	FROM unnest(string_to_array($1::text, ' ')) WITH ORDINALITY given (entry, n) OFFSET 0
) w, LATERAL (SELECT value FROM vatwork_entries e WHERE e.store = w.store AND e.key >= w.key AND e.key <= w.key ORDER BY e.key LIMIT 1) e`,
}

// A sharedRead is a Get that may share its statement.
type sharedRead struct {
	slot  *held
	key   string
	ended chan struct{}

	isAbandoned atomic.Bool // Its caller has left.

	// These are set before ended is closed:
	value  []byte
	isDone bool // Otherwise the caller has to read by itself.
}

// readQueue lets the reads of a node's slots share statements, as package commit does for writes. A read that finds no
// statement running starts at once.
type readQueue struct {
	mu        sync.Mutex
	waiting   []*sharedRead
	hasSender bool
}

func (q *readQueue) count() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.waiting)
}

// Get implements saved.Database.
func (h *slotHeld) Get(ctx context.Context, key string) ([]byte, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	r, q := &sharedRead{slot: h.held, key: key, ended: make(chan struct{})}, &h.members.reads
	q.mu.Lock()
	if q.waiting = append(q.waiting, r); !q.hasSender {
		q.hasSender = true
		go h.members.sendReads()
	}
	q.mu.Unlock()
	select {
	case <-r.ended:
	case <-ctx.Done():
		r.isAbandoned.Store(true)
		return nil, context.Cause(ctx)
	case <-h.lost.Done():
		return nil, errLost
	}
	if r.isDone && h.lost.Err() == nil {
		return r.value, nil
	}
	return h.held.Get(ctx, key)
}

// sendReads runs one statement after the other, until no read waits. If one takes long, another goroutine goes on.
func (m *members) sendReads() {
	for q := &m.reads; ; {
		syncutil.Gather(q.count)
		q.mu.Lock()
		n := min(len(q.waiting), maxSharedReads)
		all := q.waiting[:n:n]
		if q.waiting, q.hasSender = q.waiting[n:], n > 0; len(q.waiting) == 0 {
			q.waiting = nil
		}
		q.mu.Unlock()
		if n == 0 {
			return
		}
		relief := time.AfterFunc(readPatience, m.sendReads)
		m.readTogether(all)
		for _, r := range all {
			close(r.ended)
		}
		if !relief.Stop() {
			return
		}
	}
}

// readTogether makes a single attempt, and leaves everything unusual to held.Get, as SetTogether does.
func (m *members) readTogether(all []*sharedRead) {
	m.queries <- struct{}{}
	defer func() { <-m.queries }()
	reads, fences := make([]*sharedRead, 0, len(all)), make([]fence, 0, len(all))
	for _, r := range all {
		if r.isAbandoned.Load() {
			continue
		}
		if f, next := r.slot.epoch.peek(); next == 0 && r.slot.lost.Err() == nil { // Otherwise a failed write may still happen.
			reads, fences = append(reads, r), append(fences, f)
		}
	}
	if len(reads) == 0 {
		return
	}
	found, err := await(context.Background(), m.db, m.lease.takeover, nil, func(ctx context.Context) (foundEntries, error) {
		found, _, err := once(ctx, m.db, func(ctx context.Context, c connection) (foundEntries, error) {
			if !slices.ContainsFunc(reads, func(r *sharedRead) bool { return !r.isAbandoned.Load() }) {
				return foundEntries{}, sql.ErrNoRows // They left during the wait for a connection, which this error keeps open.
			}
			return m.db.readEntries(ctx, c, reads)
		})
		return found, err
	})
	if err != nil {
		return
	}
	for i, r := range reads {
		r.value, r.isDone = found.values[i], !found.isTooLarge[i] && found.check(fences[i]) == nil
	}
}

// foundEntries is the result of readFunction.
type foundEntries struct {
	server
	values     [][]byte
	isTooLarge []bool
}

func (d *Database) readEntries(ctx context.Context, c connection, reads []*sharedRead) (foundEntries, error) {
	var stores nameArray
	text := make([]byte, 0, 32*len(reads))
	for _, r := range reads {
		text = append(strconv.AppendInt(append(text, ' '), stores.add(r.slot.storeOf(r.key)), 10), ':')
		text = base64.StdEncoding.AppendEncode(text, []byte(r.key))
	}
	found := foundEntries{values: make([][]byte, len(reads)), isTooLarge: make([]bool, len(reads))}
	var place int64
	var value []byte
	var isReplica sql.NullBool
	var incarnation sql.NullString
	err := d.call(ctx, c, func(rows *sql.Rows) error {
		if err := rows.Scan(&place, &value, &isReplica, &incarnation); err != nil || place == 0 {
			found.server = server{isReplica.Bool, incarnation.String}
			return cmp.Or(err, onReplica(isReplica.Bool))
		}
		found.values[place-1], found.isTooLarge[place-1] = value, value == nil
		return nil
	}, readFunction, string(text[1:]), stores.String())
	return found, err
}
