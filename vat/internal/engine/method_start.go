package engine

import (
	"context"
	"sync"

	"github.com/vatwork/vatwork/internal/base/syncutil/pool"
	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/streams"
)

// A task is a function that Start runs, and its context. Its waits block a method only while that waits for the task.
type task struct {
	context.Context                 // of the caller of Start
	options         callctx.Options // of the function's calls
	goroutine       pool.Goroutine  // runs the function
	starter         streams.Sender
	err             error // of the function; set before isDone

	mu      sync.Mutex // guards what follows
	changed sync.Cond
	hasSent bool
	isDone  bool
	waiting []pool.Goroutine // in wait
}

// taskKey is the context key of the *task.
type taskKey struct{}

func (t *task) Value(key any) any {
	switch key.(type) {
	case taskKey:
		return t
	case behalfKey:
		return &t.starter
	case callctx.Key:
		return &t.options
	}
	return t.Context.Value(key)
}

// Start implements vat.Start.
func Start(ctx context.Context, f func(context.Context) error) (wait func() error) {
	if ctx == nil {
		return func() error { return ErrNilContext }
	}
	outer := callctx.OptionsOf(ctx)
	t := &task{Context: ctx, options: *outer, starter: CurrentSender()}
	t.changed.L, t.options.Sent = &t.mu, func() { t.set(&t.hasSent) }
	go t.run(f)
	t.mu.Lock()
	for !t.hasSent && !t.isDone {
		t.changed.Wait()
	}
	hasSent := t.hasSent
	t.mu.Unlock()
	if hasSent {
		outer.TellSent() // because this Start may run within the function of another Start
	}
	return t.wait
}

func (t *task) run(f func(context.Context) error) {
	defer t.set(&t.isDone)
	t.goroutine = pool.CurrentGoroutine()
	t.err = f(t)
}

func (t *task) set(flag *bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !*flag {
		*flag = true
		t.changed.Broadcast()
	}
}

func (t *task) wait() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for !t.isDone {
		t.waiting = append(t.waiting, pool.CurrentGoroutine())
		t.changed.Wait()
	}
	t.waiting = nil
	return t.err
}

// waiters returns the goroutines that wait for t.
func (t *task) waiters() []pool.Goroutine {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.waiting
}
