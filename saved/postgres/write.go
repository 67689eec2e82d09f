package postgres

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/saved/database"
)

// writeParts changes the entries of those stores and slots that still have the given epochs, and returns them. It is a single statement, so that a
// stalled process holds no lock. Statements of other holders wait for the lock on the row, and then see that the row has changed.
//
// ANY makes the server look up each entry that it removes. With a plain =, a plan that was made for a tiny table reads the whole index.
const writeParts = `
WITH held AS MATERIALIZED (
	SELECT given.* FROM json_to_recordset($1::text::json) given (store text, term bigint, keys text[], "values" text[]),
	LATERAL (SELECT FROM vatwork_stores s WHERE s.store = given.store AND s.term = given.term FOR KEY SHARE) s
),
changes AS MATERIALIZED (SELECT store, decode(key, 'base64') AS key, decode(value, 'base64') AS value FROM held, unnest(keys, "values") e (key, value)),
removed AS (DELETE FROM vatwork_entries o USING changes c WHERE o.store = ANY (ARRAY[c.store]) AND o.key = c.key AND c.value IS NULL),
written AS (
	INSERT INTO vatwork_entries SELECT store, key, value FROM changes WHERE value IS NOT NULL
	ON CONFLICT (store, key) DO UPDATE SET value = excluded.value
)
SELECT store, term, CASE current_setting('synchronous_commit') WHEN 'off' THEN set_config('synchronous_commit', 'on', true) END FROM held`

// The server needs longer to plan writeParts than to run it. It keeps the plans of a function, with any driver, and behind any pooler. Without
// sequential scans, a plan stays good while the tables grow. Nodes of several versions share the function: if it changes, it needs another name.
const (
	createFunction = `CREATE FUNCTION vatwork_write_1(text) RETURNS TABLE (changed text, epoch bigint, setting text) LANGUAGE plpgsql
		SET enable_seqscan = off AS $$ BEGIN RETURN QUERY ` + writeParts + `; END $$`
	callFunction = `SELECT * FROM vatwork_write_1($1)`
)

// findFunction reports whether the user can call the function. It creates the function if that is missing and the user may.
func findFunction(ctx context.Context, c connection) (bool, error) {
	var mayCall sql.NullBool // null if there is none
	mayCreate := false
	err := c.queryRow(ctx, `SELECT has_function_privilege(to_regprocedure('vatwork_write_1(text)'), 'EXECUTE'),
		coalesce(has_schema_privilege(current_schema(), 'CREATE'), false)`).Scan(&mayCall, &mayCreate)
	if err != nil || mayCall.Valid || !mayCreate {
		return mayCall.Bool, err
	}
	err = c.exec(ctx, createFunction)
	switch state := stateOf(err); {
	case err == nil, state == duplicateFunction, state == uniqueViolation: // Another node may just have created it.
		return true, nil
	case state == "", isOfConnection(err):
		return false, err
	}
	return false, nil // The server refuses it. Writes only take longer then.
}

// A part is what writeParts changes in one store or slot.
type part struct {
	fence
	Keys   [][]byte `json:"keys"`
	Values [][]byte `json:"values"` // nil removes an entry
}

// newPart returns a part with the last value of each entry: a statement can change each row only once.
func newPart(f fence, entries []saved.Entry) part {
	p, places := part{fence: f}, map[string]int{}
	for _, e := range entries {
		if i, isThere := places[e.Key]; isThere {
			p.Values[i] = e.Value
		} else {
			places[e.Key] = len(p.Keys)
			p.Keys, p.Values = append(p.Keys, []byte(e.Key)), append(p.Values, e.Value)
		}
	}
	return p
}

// write runs writeParts once, and returns the fences of the parts that it has written.
func (d *Database) write(ctx context.Context, c connection, parts ...part) (map[fence]bool, error) {
	statement := writeParts
	if d.hasFunction.Load() {
		statement = callFunction
	}
	written := map[fence]bool{}
	err := c.query(ctx, func(rows *sql.Rows) error {
		var f fence
		err := rows.Scan(&f.Store, &f.Epoch, new(sql.NullString))
		written[f] = true
		return err
	}, statement, asJSON(parts))
	switch state := stateOf(err); {
	case statement == callFunction && (state == undefinedFunction || state == insufficientPrivilege):
		d.hasFunction.Store(false) // Somebody has removed the function, or the right to call it.
		return d.write(ctx, c, parts...)
	case err != nil:
		return nil, err
	}
	return written, ctx.Err() // A server stops waiting for its replicas when it is canceled, and reports success.
}

// Set implements saved.Database. It continues after ctx ends. If the server does not answer, the write may still happen, and must not undo
// later writes. So Set gives up the claim, and the next claim has a new epoch.
func (h *held) Set(ctx context.Context, entries ...saved.Entry) error {
	size := 0
	for _, e := range entries {
		size += len(e.Value)
	}
	timeout := h.db.timeout + time.Duration(size>>20)*h.db.timePerMiB
	_, err := runHeld(context.WithoutCancel(ctx), h, timeout, withoutResult(func(ctx context.Context, c connection) error {
		return h.epoch.fenced(ctx, c, func(epoch int64) error {
			written, err := h.db.write(ctx, c, newPart(fence{h.store, epoch}, entries))
			switch {
			case err == nil && len(written) == 0:
				return errLost
			case err != nil && isBroken(err):
				h.epoch.outdate(epoch)
			}
			return err
		})
	}))
	if errors.Is(err, errNoAnswer) {
		h.lose()
	}
	return err
}

// The server takes up to 1 GiB in an argument, but only 512 MiB in a literal. base64 needs four bytes for three, and the JSON around it some more.
const (
	maxWriteBytes  = 750 << 20 // bytes of one write of an object by key in PostgreSQL; beyond: the write fails
	maxInlineBytes = 375 << 20 // bytes of such a write with the driver lib/pq; beyond: the write fails
)

var (
	_ database.WriteLimiter = (*members)(nil)
	_ database.GroupWriter  = (*members)(nil)
)

// MaxWriteBytes implements database.WriteLimiter.
func (m *members) MaxWriteBytes() int {
	if m.db.isInline {
		return maxInlineBytes
	}
	return maxWriteBytes
}

// SetTogether implements database.GroupWriter. It makes a single attempt, and leaves everything unusual to Set. It gives up sooner than
// Set, because many slots wait for it.
func (m *members) SetTogether(ctx context.Context, writes []database.SlotWrite) {
	m.queries <- struct{}{}
	defer func() { <-m.queries }()
	fences := map[*slotHeld]fence{}
	var parts []part
	for _, w := range writes {
		if h, ok := w.Slot.(*slotHeld); ok && h.lost.Err() == nil {
			if epoch, isUsable := h.epoch.peek(); isUsable {
				fences[h] = fence{h.store, epoch}
				parts = append(parts, newPart(fences[h], w.Entries))
			}
		}
	}
	if len(parts) < 2 {
		return
	}
	written, err := await(ctx, m.lease.takeover, nil, func(ctx context.Context) (map[fence]bool, error) {
		written, _, err := once(ctx, m.db, func(ctx context.Context, c connection) (map[fence]bool, error) { return m.db.write(ctx, c, parts...) })
		return written, err
	})
	if err != nil {
		for h, f := range fences {
			h.epoch.outdate(f.Epoch) // The server may still run the statement.
		}
		return
	}
	for i, w := range writes {
		h, _ := w.Slot.(*slotHeld)
		writes[i].IsDone = written[fences[h]] // A slot that was lost and taken again can be there twice, with different epochs.
	}
}
