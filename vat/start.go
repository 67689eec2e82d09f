package vat

import (
	"context"

	"github.com/vatwork/vatwork/vat/internal/engine"
)

// Start runs f, which makes a call, and returns as soon as the call is sent. So one goroutine can have several calls in
// flight, and they arrive in order:
//
//	var first, second string
//	waitFirst := vat.Start(ctx, func(ctx context.Context) (err error) { first, err = greeter.Greet(ctx, "Alice"); return err })
//	waitSecond := vat.Start(ctx, func(ctx context.Context) (err error) { second, err = greeter.Greet(ctx, "Bob"); return err })
//	err := errors.Join(waitFirst(), waitSecond())
//
// wait waits until f has returned, and returns its error. Calling it is optional, and it can be called more than once.
//
// f must make the call with the context that it gets. If it makes several, only the first one is sure to arrive before
// later calls of this goroutine. If it makes none, Start waits until f returns. f runs on its own goroutine.
func Start(ctx context.Context, f func(context.Context) error) (wait func() error) {
	return engine.Start(ctx, f)
}
