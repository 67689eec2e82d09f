package engine

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
)

// options are what a program has put into a context for its calls. One key has them all, so a call searches its context once.
type options struct {
	isOneWay bool
	metadata []string
	function any    // see BeginFunction
	sent     func() // of Start, which waits until later calls can't overtake the call; may be nil
}

type optionsKey struct{}

type optionsContext struct {
	context.Context
	options *options
}

func (c *optionsContext) Value(key any) any {
	if _, ok := key.(optionsKey); ok {
		return c.options
	}
	return c.Context.Value(key)
}

var noOptions, onlyOneWay = new(options), &options{isOneWay: true}

// optionsOf returns the options of ctx, which may be nil. The caller must not change them.
func optionsOf(ctx context.Context) *options {
	if ctx != nil {
		if o, ok := ctx.Value(optionsKey{}).(*options); ok {
			return o
		}
	}
	return noOptions
}

// withOptions returns ctx with a changed copy of its options.
func withOptions(ctx context.Context, change func(*options)) context.Context {
	o := *optionsOf(ctx)
	change(&o)
	return &optionsContext{ctx, &o}
}

// OneWay implements vat.OneWay.
func OneWay(ctx context.Context) context.Context {
	switch {
	case ctx == nil:
		return nil // The call reports that.
	case optionsOf(ctx) == noOptions:
		return &optionsContext{ctx, onlyOneWay}
	}
	return withOptions(ctx, func(o *options) { o.isOneWay = true })
}

// WithMetadata returns a copy of ctx that adds a key to the metadata of its calls, or replaces the key's value.
func WithMetadata(ctx context.Context, key, value string) context.Context {
	return withOptions(ctx, func(o *options) { o.metadata = setPair(slices.Clone(o.metadata), key, value) })
}

// setPair sets the value of a key in pairs, and returns them.
func setPair(pairs []string, key, value string) []string {
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i] == key {
			pairs[i+1] = value
			return pairs
		}
	}
	return append(pairs, key, value)
}

// Start implements vat.Start.
func Start(ctx context.Context, f func(context.Context) error) (wait func() error) {
	sent, done := make(chan struct{}), make(chan struct{})
	var err error
	var isWaiting atomic.Bool
	go func() {
		defer close(done)
		started := context.WithValue(ctx, awaitedKey{}, func() bool { return isWaiting.Load() && isAwaited(ctx) })
		err = f(withOptions(started, func(o *options) { o.sent = sync.OnceFunc(func() { close(sent) }) }))
	}()
	select {
	case <-sent:
		optionsOf(ctx).tellSent() // because this Start may run within the function of another Start
	case <-done:
	}
	return func() error {
		isWaiting.Store(true)
		<-done
		return err
	}
}

func (o *options) tellSent() {
	if o.sent != nil {
		o.sent()
	}
}

// withoutStart hides Start from interceptors, because they may make other calls before the one that Start waits for.
func withoutStart(ctx context.Context) context.Context {
	if optionsOf(ctx).sent == nil {
		return ctx
	}
	return withOptions(ctx, func(o *options) { o.sent = nil })
}
