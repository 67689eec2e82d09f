package postgres

import (
	"context"
	"database/sql"

	"github.com/vatwork/vatwork/saved/database"
)

// setSlots is like set, for several slots. It returns those that still have the given epochs, and changes only their entries.
const setSlots = `
WITH given AS (SELECT e->>0 AS store, (e->>1)::bigint AS term, e->2 AS changes FROM json_array_elements($1::text::json) e),
held AS MATERIALIZED (SELECT g.store, g.term, g.changes FROM given g JOIN vatwork_stores s ON s.store = g.store AND s.term = g.term FOR KEY SHARE OF s),
changes AS MATERIALIZED (SELECT store, decode(e->>0, 'base64') AS key, decode(e->>1, 'base64') AS value FROM held, json_array_elements(held.changes) e),
removed AS (DELETE FROM vatwork_entries o USING changes c WHERE o.store = c.store AND o.key = c.key AND c.value IS NULL),
written AS (
	INSERT INTO vatwork_entries SELECT store, key, value FROM changes WHERE value IS NOT NULL
	ON CONFLICT (store, key) DO UPDATE SET value = excluded.value
)
SELECT store, term, CASE current_setting('synchronous_commit') WHEN 'off' THEN set_config('synchronous_commit', 'on', true) END FROM held`

var _ database.GroupWriter = (*members)(nil)

// SetTogether implements database.GroupWriter. It makes a single attempt, and leaves everything unusual to Set. It gives up sooner than
// Set, because many slots wait for it.
func (m *members) SetTogether(ctx context.Context, writes []database.SlotWrite) {
	m.queries <- struct{}{}
	defer func() { <-m.queries }()
	epochs := map[*slotHeld]int64{}
	var given [][3]any
	for _, w := range writes {
		if h, is := w.Slot.(*slotHeld); is && h.lost.Err() == nil {
			if epoch, isUsable := h.usableEpoch(); isUsable {
				epochs[h] = epoch
				given = append(given, [3]any{h.store, epoch, changesOf(w.Entries)})
			}
		}
	}
	if len(given) < 2 {
		return
	}
	done, err := await(ctx, m.lease.takeover, nil, func(ctx context.Context) (map[string]int64, error) { return m.writeSlots(ctx, given) })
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

// writeSlots runs the statement setSlots once, and returns the epochs of the stores that it has changed.
func (m *members) writeSlots(ctx context.Context, given [][3]any) (done map[string]int64, err error) {
	conn, err := m.pool.Conn(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	done = map[string]int64{}
	err = connection{conn, m.isInline}.query(ctx, func(rows *sql.Rows) error {
		var store string
		var epoch int64
		err := rows.Scan(&store, &epoch, new(sql.NullString))
		done[store] = epoch
		return err
	}, setSlots, given)
	if err != nil {
		discard(conn)
		return nil, err
	}
	return done, ctx.Err() // A server stops waiting for its replicas when it is canceled, and reports success.
}
