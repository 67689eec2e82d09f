package postgres

import (
	"bytes"
	"cmp"
	"context"
	"database/sql"
	"iter"

	"github.com/vatwork/vatwork/saved"
)

// Get implements saved.Database.
func (h *held) Get(ctx context.Context, key string) ([]byte, error) {
	return runHeld(ctx, h, h.db.timeout, func(ctx context.Context, c connection) (value []byte, err error) {
		err = h.epoch.fenced(ctx, c, func(f fence) error {
			var s server
			err := c.queryRow(ctx, `SELECT `+serverColumns+`, (SELECT value FROM vatwork_entries WHERE store = $1 AND key = $2)`,
				h.storeOf(key), []byte(key)).Scan(&s.isReplica, &s.incarnation, &value)
			return cmp.Or(err, s.check(f))
		})
		return value, err
	})
}

// A server says where a read has run.
type server struct {
	isReplica   bool
	incarnation string
}

// replicaColumn is pg_is_in_recovery(), and has to be in the first row of each statement that returns bytea. It also selects
// the hex format, the only text format that pgx can read. The setting ends with the transaction, because a pooler or the
// program may share the session.
const replicaColumn = `pg_is_in_recovery() = (set_config('bytea_output', 'hex', true) = 'hex')`

var serverColumns = replicaColumn + `, ` + currentIncarnation

// check returns an error if the server may lack writes of the holder.
func (s server) check(f fence) error {
	if !s.isReplica && s.incarnation != f.Incarnation {
		return errLost
	}
	return onReplica(s.isReplica)
}

// Bounds of a page. It ends behind the entry that reaches pageBytes.
const (
	pageSize  = 256
	pageBytes = 4 << 20
)

// A page has the entries that Range reads at once.
type page struct {
	entries []saved.Entry
	hasMore bool // there may be others behind it
}

// Range implements saved.Database.
func (h *held) Range(ctx context.Context, prefix, after string) iter.Seq2[saved.Entry, error] {
	return func(yield func(saved.Entry, error) bool) {
		for {
			p, err := h.page(ctx, prefix, after)
			if err != nil {
				yield(saved.Entry{}, err)
				return
			}
			for _, e := range p.entries {
				if !yield(e, nil) {
					return
				}
				after = e.Key
			}
			if !p.hasMore {
				return
			}
		}
	}
}

// behind returns the smallest key that is greater than all keys with the prefix.
func behind(prefix string) []byte {
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] < 0xff {
			return append([]byte(prefix[:i]), prefix[i]+1)
		}
	}
	return bytes.Repeat([]byte{0xff}, 101) // A key has at most 100 bytes.
}

func (h *held) page(ctx context.Context, prefix, after string) (page, error) {
	return runHeld(ctx, h, h.db.timeout, func(ctx context.Context, c connection) (p page, err error) {
		err = h.epoch.fenced(ctx, c, func(f fence) (err error) {
			p, err = readPage(ctx, c, h.storeOf(prefix), prefix, after, func(s server) error { return s.check(f) })
			return err
		})
		return p, err
	})
}

// readPage reads the next entries of a store. check judges the server that has answered.
func readPage(ctx context.Context, c connection, store, prefix, after string, check func(server) error) (p page, err error) {
	var found sql.NullInt64 // including entries beyond pageBytes
	err = c.query(ctx, func(rows *sql.Rows) error {
		var key, value []byte
		var s server
		if err := cmp.Or(rows.Scan(&s.isReplica, &s.incarnation, &key, &value, &found), check(s)); err != nil {
			return err
		}
		if key != nil {
			p.entries = append(p.entries, saved.Entry{Key: string(key), Value: value})
		}
		return nil
	}, `
		SELECT one.*, key, value, found FROM (SELECT `+serverColumns+` OFFSET 0) one LEFT JOIN (
			SELECT key, value, count(*) OVER () AS found, sum(octet_length(value)) OVER (ORDER BY key) - octet_length(value) AS before FROM (
				SELECT key, value FROM vatwork_entries
				WHERE store = $1 AND key >= $2 AND key > $3 AND key < $4 ORDER BY key LIMIT $5
			) entries
		) page ON before < $6 ORDER BY key`,
		store, []byte(prefix), []byte(after), behind(prefix), pageSize, pageBytes)
	p.hasMore = found.Int64 == pageSize || int(found.Int64) > len(p.entries)
	return p, err
}
