package main

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork/examples/billing/jobapi"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
)

// TestCrashWhileBilling has two followers bill the same jobs, and kills the node with the jobs and the books halfway through. Each job counts once.
func TestCrashWhileBilling(t *testing.T) {
	nodes := nodetest.New(t)
	host, client := nodes.Start("host"), nodes.Start("client")
	service, err := serve(t.Context(), host)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	var billing sync.WaitGroup
	defer billing.Wait()
	defer stop()
	for range 2 {
		billing.Go(func() { _ = vat.Retry(ctx, func() error { return bill(ctx, client) }) }) // The slower one may give up.
	}
	const count = 20
	for i := range count {
		if i == count/2 {
			if _, err := awaitJobs(ctx, client, 1); err != nil {
				t.Fatal(err)
			}
			nodes.Kill(host)
			_ = service.Close()
			if service, err = serve(ctx, nodes.Start("host")); err != nil {
				t.Fatal(err)
			}
			defer service.Close()
		}
		job := jobs.At(client, fmt.Sprint(i))
		if err := vat.Retry(ctx, func() error { return job.Start(ctx, 1<<i, 0) }); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := awaitJobs(ctx, client, count); got.Jobs != count || got.Cents != 1<<count-1 || err != nil {
		t.Errorf("the books have %d jobs for %b cents, want a one for each of %d: %v", got.Jobs, got.Cents, count, err)
	}
}

// TestLiveList watches a job that is there already, until it is removed.
func TestLiveList(t *testing.T) {
	nodes := nodetest.New(t)
	node := nodes.Start("host")
	service, err := serve(t.Context(), node)
	if err != nil {
		t.Fatal(err)
	}
	defer service.Close()
	if err := jobs.At(node, "a").Start(t.Context(), 100, time.Hour.Seconds()); err != nil {
		t.Fatal(err)
	}
	shown := make(chan jobapi.State, 10)
	ctx, stop := context.WithCancel(t.Context())
	wait := vat.Start(ctx, func(ctx context.Context) error {
		return jobapi.NewOffice(office{node}).Watch(ctx, jobapi.ViewerFunc(func(_ context.Context, _ string, status jobapi.Status) error {
			shown <- status.State
			return nil
		}))
	})
	for _, want := range []jobapi.State{jobapi.StateRunning, jobapi.StateFinished, jobapi.StateNone} {
		if got := <-shown; got != want {
			t.Errorf("the job is %v, want %v", got, want)
		}
		nodes.Advance(20 * time.Hour)
	}
	stop()
	_ = wait()
}

// TestBillAfterMissedEvents lets a job's events expire unread. bill stores the cursor past the gap, and bills later jobs.
func TestBillAfterMissedEvents(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		node := sim.Start("host")
		if _, err := serve(t.Context(), node); err != nil {
			t.Fatal(err)
		}
		runJob := func(cents uint64) {
			if err := jobs.At(node, fmt.Sprint(cents)).Start(t.Context(), cents, 0); err != nil {
				t.Fatal(err)
			}
		}
		catchUp := func() jobapi.Balance {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			if err := bill(ctx, node); ctx.Err() == nil {
				t.Fatalf("bill stopped early: %v", err)
			}
			balance, err := awaitJobs(t.Context(), node, 0)
			if err != nil {
				t.Fatal(err)
			}
			return balance
		}
		runJob(1)
		before := catchUp()
		runJob(10)
		sim.Advance(10 * 24 * time.Hour)
		time.Sleep(3 * time.Minute) // The node deletes the old events.
		if catchUp().Cursor == before.Cursor {
			t.Error("the books still have the cursor from before the gap")
		}
		runJob(100)
		if got := catchUp(); got.Jobs != 2 || got.Cents != 101 {
			t.Errorf("the books have %d jobs for %d cents, want 2 for 101", got.Jobs, got.Cents)
		}
	})
}
