package engine

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/vatwork/vatwork/vat/internal/callctx"
)

// Start implements vat.Start.
func Start(ctx context.Context, f func(context.Context) error) (wait func() error) {
	sent, done := make(chan struct{}), make(chan struct{})
	var err error
	var isWaiting atomic.Bool
	go func() {
		defer close(done)
		started := context.WithValue(ctx, awaitedKey{}, func() bool { return isWaiting.Load() && isAwaited(ctx) })
		err = f(callctx.WithOptions(started, func(o *callctx.Options) { o.Sent = sync.OnceFunc(func() { close(sent) }) }))
	}()
	select {
	case <-sent:
		callctx.OptionsOf(ctx).TellSent() // because this Start may run within the function of another Start
	case <-done:
	}
	return func() error {
		isWaiting.Store(true)
		<-done
		return err
	}
}
