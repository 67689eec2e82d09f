package main

import (
	"cmp"
	"context"
	"database/sql"
	"errors"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/billing/jobapi"
	"github.com/vatwork/vatwork/saved"
)

const tables = `
	CREATE TABLE IF NOT EXISTS jobs (key text PRIMARY KEY, state text NOT NULL, cents bigint NOT NULL);
	CREATE TABLE IF NOT EXISTS cursors (feed text PRIMARY KEY, cursor text NOT NULL);
	INSERT INTO cursors VALUES ('job', '') ON CONFLICT DO NOTHING`

// report keeps the SQL table jobs current, until ctx is done. After an error, run it again.
func report(ctx context.Context, node vatwork.Finder, db *sql.DB) error {
	t := &table{db: db}
	if _, err := db.ExecContext(ctx, tables); err != nil {
		return err
	}
	if err := db.QueryRowContext(ctx, `SELECT cursor FROM cursors WHERE feed = 'job'`).Scan(&t.cursor); err != nil {
		return err
	}
	for isComplete := t.cursor != ""; ; isComplete = false {
		if !isComplete {
			if err := t.reload(ctx, node); err != nil {
				return err
			}
		}
		if err := t.follow(ctx, node); !errors.Is(err, saved.Missed) && !errors.Is(err, saved.Diverged) {
			return err
		}
	}
}

// A table has a row for each job, as of a cursor.
type table struct {
	db     *sql.DB
	cursor string
}

// follow applies each event together with its cursor.
func (t *table) follow(ctx context.Context, node vatwork.Finder) error {
	for event, err := range saved.Follow(ctx, node, jobs.Name(), t.cursor) {
		var job jobapi.Status
		if err := cmp.Or(err, event.Read(&job)); err != nil {
			return err
		}
		if err := t.advance(ctx, event.Cursor, func(tx *sql.Tx) error { return setRow(ctx, tx, event.Key, job) }); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// reload fills the table from the index, because the feed may lack older events.
func (t *table) reload(ctx context.Context, node vatwork.Finder) error {
	cursor, err := saved.Latest(ctx, node, jobs.Name(), "") // before the query, so that no change is missed
	if err != nil {
		return err
	}
	return t.advance(ctx, cursor, func(tx *sql.Tx) error {
		if _, err := tx.ExecContext(ctx, `DELETE FROM jobs`); err != nil {
			return err
		}
		for job, err := range byState.Find(ctx, node, saved.Query{}) {
			if err != nil {
				return err
			}
			if err := setRow(ctx, tx, job.Key, job.State); err != nil {
				return err
			}
		}
		return nil
	})
}

// advance commits a change together with the next cursor, unless another follower has moved the cursor.
func (t *table) advance(ctx context.Context, next string, change func(*sql.Tx) error) error {
	tx, err := t.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	err = tx.QueryRowContext(ctx, `UPDATE cursors SET cursor = $2 WHERE feed = 'job' AND cursor = $1 RETURNING cursor`, t.cursor, next).Scan(&t.cursor)
	if errors.Is(err, sql.ErrNoRows) {
		return errors.New("another program is updating the table")
	} else if err != nil {
		return err
	}
	if err := change(tx); err != nil {
		return err
	}
	return tx.Commit()
}

func setRow(ctx context.Context, tx *sql.Tx, key string, job jobapi.Status) (err error) {
	if job.State == jobapi.StateNone {
		_, err = tx.ExecContext(ctx, `DELETE FROM jobs WHERE key = $1`, key)
	} else {
		_, err = tx.ExecContext(ctx, `INSERT INTO jobs VALUES ($1, $2, $3) ON CONFLICT (key) DO UPDATE SET state = $2, cents = $3`,
			key, job.State.String(), job.Cents)
	}
	return err
}
