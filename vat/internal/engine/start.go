package engine

import (
	"context"
	"sync"
	"sync/atomic"
)

// sentKey is the context key of the function that Start wants called when a call is on its way.
type sentKey struct{}

// Start implements vat.Start.
func Start(ctx context.Context, f func(context.Context) error) (wait func() error) {
	sent, done := make(chan struct{}), make(chan struct{})
	var err error
	var isWaiting atomic.Bool
	go func() {
		defer close(done)
		started := context.WithValue(ctx, awaitedKey{}, func() bool { return isWaiting.Load() && isAwaited(ctx) })
		err = f(context.WithValue(started, sentKey{}, sync.OnceFunc(func() { close(sent) })))
	}()
	select {
	case <-sent:
		tellSent(ctx) // because this Start may run within the function of another Start
	case <-done:
	}
	return func() error {
		isWaiting.Store(true)
		<-done
		return err
	}
}

// tellSent tells Start that a call with ctx is on its way: later calls cannot overtake it.
func tellSent(ctx context.Context) {
	if tell, ok := ctx.Value(sentKey{}).(func()); ok {
		tell()
	}
}

// withoutStart hides Start from interceptors, because they may make other calls before the one that Start waits for.
func withoutStart(ctx context.Context) context.Context {
	if ctx.Value(sentKey{}) == nil {
		return ctx
	}
	return context.WithValue(ctx, sentKey{}, nil)
}
