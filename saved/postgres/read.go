package postgres

import (
	"cmp"
	"context"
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
