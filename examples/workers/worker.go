package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/vat"
)

// serveWorker joins the group of workers, with room for one job.
func serveWorker(ctx context.Context, node *vatwork.Node) error {
	var slot sync.Mutex
	return vatwork.Publish(ctx, node, "workers", RunnerFunc(func(ctx context.Context, target string) (Job, error) {
		if !slot.TryLock() {
			return Job{}, vat.Refuse(errors.New("the worker is busy"))
		}
		j := job{node.Name(), target, slot.Unlock}
		once := vat.Supervised(actors.Policy{On: actors.Stop}) // A restart would call Shutdown a second time.
		x, err := vat.Spawn[Job](node.Vat(), JobMethods, func() JobServer { return j }, vat.AsWork(), once)
		if err != nil {
			slot.Unlock()
		}
		return vat.Give(ctx, x), err
	}), vatwork.InGroup())
}

// A job is an actor that occupies its worker's slot until its holder releases it.
type job struct {
	worker, target string
	freeSlot       func()
}

func (j job) Run(ctx context.Context, log Reader) error {
	for step := 1; step <= 3; step++ {
		time.Sleep(200 * time.Millisecond)
		if err := log.Line(ctx, fmt.Sprintf("%s builds %s: step %d of 3", j.worker, j.target, step)); err != nil {
			return err
		}
	}
	return nil
}

func (j job) Shutdown() { j.freeSlot() }
