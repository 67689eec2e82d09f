package ref_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// TestReturnReference returns a reference from a call that lasts longer than the method. The call goes on for the caller, and for
// a copy that the object keeps.
func TestReturnReference(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Minute) // for timers of the vats
		goOn := make(chan struct{})
		last := newPair(t, &shop{greet: polite}, vat.Config{}).shop
		slow := ref.New([]ref.Method{ref.Handle(open, func(ctx context.Context, c *ref.Incoming) error {
			select {
			case <-goOn:
			case <-ctx.Done():
				return ctx.Err()
			}
			c.Results(one, 0).SetRef(0, last)
			return nil
		})}, nil)
		var kept ref.Ref
		first := ref.New([]ref.Method{ref.Handle(open, func(ctx context.Context, c *ref.Incoming) error {
			kept = callOpen(ctx, slow)
			c.Results(one, 0).SetRef(0, kept)
			return nil
		})}, nil)
		p := startPair(t, vat.Config{Offer: anyShop{first}})
		got := callOpen(t.Context(), p.shop)
		synctest.Wait()
		close(goOn)
		if err := kept.Resolve(t.Context()); err != nil {
			t.Errorf("the copy that the object has kept: %v", err)
		}
		if text, err := callGreet(t.Context(), got, "world"); text != "Hello, world" || err != nil {
			t.Errorf("greet() = %q, %v", text, err)
		}
	})
}

// TestContextEndsBeforeNextMethod runs two methods on a reader, where the results of the first one wait for the second one.
func TestContextEndsBeforeNextMethod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Minute) // for timers of the vats
		var first context.Context
		seen := make(chan error, 1)
		x := ref.New([]ref.Method{
			ref.Handle(open, func(ctx context.Context, _ *ref.Incoming) error {
				first = ctx
				thenGreet(t.Context(), vat.Self[anyShop](ctx).Ref, "next")
				return nil
			}),
			ref.Handle(greet, func(context.Context, *ref.Incoming) error {
				seen <- first.Err()
				return nil
			}),
		}, nil)
		defer callOpen(t.Context(), startPair(t, vat.Config{Offer: anyShop{x}}).shop).Release()
		if <-seen == nil {
			t.Error("the context of a method that has returned has not ended")
		}
	})
}
