package postgres

import (
	"context"
	"database/sql"
	"errors"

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

// findFunction creates the function if it is missing and the user may. Without it, writes only take longer.
func (c connection) findFunction(ctx context.Context) error {
	var mayCall sql.NullBool // null if there is none
	mayCreate := false
	err := c.queryRow(ctx, `SELECT has_function_privilege(to_regprocedure('vatwork_write_1(text)'), 'EXECUTE'),
		coalesce(has_schema_privilege(current_schema(), 'CREATE'), false)`).Scan(&mayCall, &mayCreate)
	if err == nil && !mayCall.Valid && mayCreate {
		_, err = c.conn.ExecContext(ctx, createFunction)
		state := stateOf(err)
		mayCall.Bool = err == nil || state == "42723" || state == "23505" // Another node has just created it.
		if state != "" && !isOfConnection(err) {
			err = nil
		}
	}
	c.hasFunction.Store(mayCall.Bool)
	return err
}

// A part is what writeParts changes in one store or slot.
type part struct {
	Store  string   `json:"store"`
	Epoch  int64    `json:"term"`
	Keys   [][]byte `json:"keys"`
	Values [][]byte `json:"values"` // nil removes an entry
}

// partOf returns a part with the last value of each entry: a statement can change each row only once.
func (h *held) partOf(epoch int64, entries []saved.Entry) part {
	p, places := part{Store: h.store, Epoch: epoch}, map[string]int{}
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

// write runs writeParts once, and returns the epochs of the stores that it has changed.
func (c connection) write(ctx context.Context, parts ...part) (map[string]int64, error) {
	statement := writeParts
	if c.hasFunction.Load() {
		statement = callFunction
	}
	done := map[string]int64{}
	err := c.query(ctx, func(rows *sql.Rows) error {
		var store string
		var epoch int64
		err := rows.Scan(&store, &epoch, new(sql.NullString))
		done[store] = epoch
		return err
	}, statement, parts)
	switch state := stateOf(err); {
	case statement == callFunction && (state == "42883" || state == "42501"): // Somebody has removed the function, or the right to call it.
		c.hasFunction.Store(false)
		return c.write(ctx, parts...)
	case err != nil:
		return nil, err
	}
	return done, ctx.Err() // A server stops waiting for its replicas when it is canceled, and reports success.
}

// Set implements saved.Database. It continues after ctx ends. If the server does not answer, the write may still happen, and must not undo
// later writes. So Set gives up the claim, and the next claim has a new epoch.
func (h *held) Set(ctx context.Context, entries ...saved.Entry) error {
	_, err := ask(context.WithoutCancel(ctx), h, func(ctx context.Context, c connection) (any, error) {
		return nil, h.inEpoch(ctx, c, func(epoch int64) error {
			done, err := c.write(ctx, h.partOf(epoch, entries))
			if err == nil && len(done) == 0 {
				return errLost
			}
			if err != nil && isBroken(err) {
				h.outdate(epoch)
			}
			return err
		})
	})
	if errors.Is(err, errNoAnswer) {
		h.lose()
	}
	return err
}

var _ database.GroupWriter = (*members)(nil)

// SetTogether implements database.GroupWriter. It makes a single attempt, and leaves everything unusual to Set. It gives up sooner than
// Set, because many slots wait for it.
func (m *members) SetTogether(ctx context.Context, writes []database.SlotWrite) {
	m.queries <- struct{}{}
	defer func() { <-m.queries }()
	epochs := map[*slotHeld]int64{}
	var parts []part
	for _, w := range writes {
		if h, is := w.Slot.(*slotHeld); is && h.lost.Err() == nil {
			if epoch, isUsable := h.usableEpoch(); isUsable {
				epochs[h] = epoch
				parts = append(parts, h.partOf(epoch, w.Entries))
			}
		}
	}
	if len(parts) < 2 {
		return
	}
	done, err := await(ctx, m.lease.takeover, nil, func(ctx context.Context) (map[string]int64, error) {
		done, _, err := once(ctx, m.Database, func(ctx context.Context, c connection) (map[string]int64, error) { return c.write(ctx, parts...) })
		return done, err
	})
	if err != nil {
		for h, epoch := range epochs {
			h.outdate(epoch) // The server may still run the statement.
		}
		return
	}
	for i, w := range writes {
		h, _ := w.Slot.(*slotHeld)
		epoch, isGiven := epochs[h]
		writes[i].IsDone = isGiven && done[h.store] == epoch // A slot that was lost and taken again can be there twice.
	}
}
