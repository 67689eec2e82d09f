package main

import (
	"context"
	"time"

	"github.com/vatwork/vatwork/examples/billing/jobapi"
	"github.com/vatwork/vatwork/saved"
)

// A job knows nothing of billing. It only says when it has finished.
type job struct{ jobapi.Status }

func (j *job) Start(ctx context.Context, cents uint64, seconds float64) error {
	if j.State != jobapi.StateNone {
		return nil
	}
	j.Status = jobapi.Status{State: jobapi.StateRunning, Cents: cents}
	end := saved.Now(ctx).Add(time.Duration(seconds * float64(time.Second)))
	return saved.StartWrite(ctx, saved.Recipe(j.Status), saved.Wake(end))
}

// Wake finishes the job. The event is there if and only if the new state is.
func (j *job) Wake(ctx context.Context) error {
	if j.State != jobapi.StateRunning {
		return nil // Wake can run twice.
	}
	j.State = jobapi.StateFinished
	return saved.StartWrite(ctx, saved.Recipe(j.Status), saved.Emit(jobapi.Finished{Cents: j.Cents}))
}
