package main

import (
	"cmp"
	"context"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/billing/jobapi"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

// An office has the live list of all jobs and their feed, for pages and other programs.
type office struct{ node vatwork.Finder }

// Watch shows all jobs, and then each job that changes. A removed job has the state none.
func (o office) Watch(ctx context.Context, viewer jobapi.Viewer) error {
	ctx = vat.GoUntilShutdown(ctx)
	for key, err := range saved.WatchKeys(ctx, o.node, "job") {
		if err != nil {
			return err
		}
		status, err := saved.At[jobapi.Job](o.node, "job", key).Read(ctx)
		if err != nil {
			return err
		}
		if err := viewer.Show(ctx, key, status); err != nil {
			return err
		}
	}
	return nil
}

// Follow forwards all job events after a cursor.
func (o office) Follow(ctx context.Context, cursor string, to jobapi.Follower) error {
	ctx = vat.GoUntilShutdown(ctx)
	for event, err := range saved.Follow(ctx, o.node, "job", cursor) {
		var job jobapi.Status
		if err := cmp.Or(err, event.Read(&job)); err != nil {
			return err
		}
		if err := to.Event(ctx, event.Key, job, event.Cursor); err != nil {
			return err
		}
	}
	return nil
}
