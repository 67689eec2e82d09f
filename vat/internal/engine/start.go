package engine

import (
	"context"
	"sync"

	"github.com/vatwork/vatwork/internal/syncutil/pool"
	"github.com/vatwork/vatwork/vat/internal/callctx"
)

// A task is a function that Start runs. Its waits block a method only while that waits for the task.
type task struct {
	outer     context.Context
	goroutine pool.Goroutine // runs the function
	done      chan struct{}
	err       error

	mu      sync.Mutex
	waiting []pool.Goroutine // in wait
}

// taskKey is the context key of the *task.
type taskKey struct{}

// Start implements vat.Start.
func Start(ctx context.Context, f func(context.Context) error) (wait func() error) {
	t, sent := &task{outer: ctx, done: make(chan struct{})}, make(chan struct{})
	go t.run(f, sent)
	select {
	case <-sent:
		callctx.OptionsOf(ctx).TellSent() // because this Start may run within the function of another Start
	case <-t.done:
	}
	return t.wait
}

func (t *task) run(f func(context.Context) error, sent chan struct{}) {
	defer close(t.done)
	t.goroutine = pool.CurrentGoroutine()
	ctx := context.WithValue(t.outer, taskKey{}, t)
	t.err = f(callctx.WithOptions(ctx, func(o *callctx.Options) { o.Sent = sync.OnceFunc(func() { close(sent) }) }))
}

func (t *task) wait() error {
	select {
	case <-t.done:
	default:
		t.mu.Lock()
		t.waiting = append(t.waiting, pool.CurrentGoroutine())
		t.mu.Unlock()
		<-t.done
	}
	return t.err
}

// waiters returns the goroutines that wait for t.
func (t *task) waiters() []pool.Goroutine {
	select {
	case <-t.done:
		return nil
	default:
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.waiting
}
