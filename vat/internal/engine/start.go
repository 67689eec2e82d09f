package engine

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/vatwork/vatwork/vat/internal/callctx"
)

// A task is a function that Start runs. Its waits block a method only while that waits for the task.
type task struct {
	outer  context.Context
	waiter atomic.Int32 // the goroutine that waits for the task, once a probe has asked
	asks   chan chan struct{}
	done   chan struct{}
	err    error
}

// taskKey is the context key of the *task.
type taskKey struct{}

// Start implements vat.Start.
func Start(ctx context.Context, f func(context.Context) error) (wait func() error) {
	t, sent := &task{outer: ctx, done: make(chan struct{})}, make(chan struct{})
	if IncomingOf(ctx) != nil || actorOf(ctx) != nil {
		t.asks = make(chan chan struct{})
	}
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
	ctx := context.WithValue(t.outer, taskKey{}, t)
	t.err = f(callctx.WithOptions(ctx, func(o *callctx.Options) { o.Sent = sync.OnceFunc(func() { close(sent) }) }))
}

// wait finds out which goroutine it is only when a probe asks, because that takes longer than a local call.
func (t *task) wait() error {
	for asks := t.asks; ; asks = nil {
		select {
		case <-t.done:
			return t.err
		case answered := <-asks:
			if g := currentGoroutine(); g != otherGoroutine {
				t.waiter.Store(int32(g))
			}
			close(answered)
		}
	}
}

// inspect returns the goroutine of a method or a task that waits for t, or unknownGoroutine. It may block briefly.
func (t *task) inspect() goroutine {
	for {
		answered := make(chan struct{})
		select {
		case t.asks <- answered:
			<-answered
		default:
			return goroutine(t.waiter.Load())
		}
	}
}
