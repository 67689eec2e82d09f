package api

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/vat"
)

// A lateContext ends some time after the deadline that it reports, like any context whose timer has not run yet.
type lateContext struct {
	context.Context
	deadline time.Time
}

func (c lateContext) Deadline() (time.Time, bool) { return c.deadline, true }

// TestResolveAfterDeadline breaks a promise at the caller's deadline, as a callee that shares the deadline does. Resolve must
// return the error of the caller's context, and only once that context has ended.
func TestResolveAfterDeadline(t *testing.T) {
	onStage(t, func(tr *troupe) {
		promise, resolver := vat.NewPromise[greeting.Greeter](tr.vat)
		defer promise.Release()
		time.AfterFunc(time.Second, func() { resolver.Reject(gameOver) })
		ctx, cancel := context.WithTimeout(tr.Context(), 2*time.Second)
		defer cancel()
		err := promise.Resolve(lateContext{ctx, time.Now().Add(time.Second)})
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() == nil {
			tr.Errorf("Resolve() = %v with ctx.Err() = %v, want both to be the deadline", err, ctx.Err())
		}
	})
}
