//go:build unix

package main

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"time"

	"github.com/vatwork/vatwork/examples/billing/jobapi"
	"github.com/vatwork/vatwork/internal/testutil/pg"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
)

// TestReport fills the table, follows changes, resumes after a stop, and reloads once it has missed events.
func TestReport(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	server := pg.New(t)
	defer server.Remove()
	check(server.Create())
	db, err := sql.Open("postgres", server.Address())
	check(err)
	defer db.Close()
	nodes := nodetest.New(t)
	node := nodes.Start("host")
	_, err = saved.Serve(t.Context(), node, saved.ServeOptions{Idle: 20 * time.Millisecond, EventAge: 48 * time.Hour}, saved.Implement(jobs, jobapi.JobMethods, openJob))
	check(err)
	start := func(key string, d time.Duration) { check(jobs.At(node, key).Start(t.Context(), 100, d.Seconds())) }

	// reportUntil runs the report. After each step, it waits for the next of the wanted contents.
	reportUntil := func(step func(), wants ...string) {
		t.Helper()
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		ended := make(chan error, 1)
		go func() { ended <- report(ctx, node, db); stop() }()
		for i, want := range wants {
			if i > 0 {
				step()
			}
			for got := ""; got != want; time.Sleep(5 * time.Millisecond) {
				if ctx.Err() != nil {
					t.Fatalf("the table has %q, want %q: %v", got, want, <-ended)
				}
				_ = db.QueryRow(`SELECT string_agg(key || ' ' || state, ', ' ORDER BY key) FROM jobs`).Scan(&got) // It may not exist yet.
			}
		}
		stop()
		<-ended
	}
	start("a", time.Hour)
	start("b", 1000*time.Hour)
	reportUntil(func() { nodes.Advance(20 * time.Hour) }, "a running, b running", "a finished, b running", "b running")

	_, err = db.Exec(`UPDATE jobs SET state = 'untouched'`)
	check(err)
	start("c", 60*time.Hour)
	reportUntil(nil, "b untouched, c running")

	var cursor string
	check(db.QueryRow(`SELECT cursor FROM cursors`).Scan(&cursor))
	nodes.Advance(200 * time.Hour) // c finishes and is removed, and those events expire.
	for isMissed := false; !isMissed; {
		for _, err := range saved.Follow(t.Context(), node, jobs.Name(), cursor) {
			if isMissed = errors.Is(err, saved.Missed); !isMissed {
				check(err)
			}
			break
		}
	}
	reportUntil(nil, "b running")
}
