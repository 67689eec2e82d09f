package main

import (
	"context"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/vat"
)

// serveScheduler returns the job of the least busy worker that has room. That is all it takes to hand the job off.
func serveScheduler(ctx context.Context, node *vatwork.Node) error {
	workers := vatwork.FindBalanced[Runner](node, "workers")
	return vatwork.Publish(ctx, node, "builds", RunnerFunc(func(ctx context.Context, target string) (Job, error) {
		return workers.Reserve(vat.Tail(ctx), target), nil
	}))
}
