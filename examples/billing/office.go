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

// Watch shows all jobs, running ones first, and then each change. It activates none. A removed job has the state none.
func (o office) Watch(ctx context.Context, viewer jobapi.Viewer) error {
	ctx = vat.GoUntilShutdown(ctx)
	cursor, err := saved.Latest(ctx, o.node, jobs.Name(), "") // before the query, so that no change is missed
	if err != nil {
		return err
	}
	for job, err := range byState.Find(ctx, o.node, saved.Query{}) {
		if err != nil {
			return err
		}
		if err := viewer.Show(ctx, job.Key, job.State); err != nil {
			return err
		}
	}
	show := func(ctx context.Context, key string, job jobapi.Status, _ string) error {
		return viewer.Show(ctx, key, job)
	}
	return o.Follow(ctx, cursor, jobapi.FollowerFunc(show))
}

// Follow forwards all job events after a cursor.
func (o office) Follow(ctx context.Context, cursor string, to jobapi.Follower) error {
	ctx = vat.GoUntilShutdown(ctx)
	for event, err := range saved.Follow(ctx, o.node, jobs.Name(), cursor) {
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
