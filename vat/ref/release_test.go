package ref_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/ref"
)

// wantAlive checks that s, which a peer refers to, was not shut down.
func wantAlive(t *testing.T, s *shop) {
	t.Helper()
	synctest.Wait()
	select {
	case <-s.ended:
		s.ended = nil
		t.Error("the object was shut down, although the peer has a reference to it")
	default:
	}
}

// TestReleaseAfterReturn returns an object that the next method releases. The reader of the connection runs both methods.
func TestReleaseAfterReturn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Minute) // for timers of the vats
		s := &shop{greet: polite, ended: make(chan struct{})}
		kept := newShop(s)
		owner := ref.New([]ref.Method{
			ref.Handle(open, func(ctx context.Context, c *ref.Incoming) error {
				thenGreet(t.Context(), vat.Self[anyShop](ctx).Ref, "next")
				c.Results(one, 0).SetRef(0, kept)
				return nil
			}),
			ref.Handle(greet, func(context.Context, *ref.Incoming) error {
				kept.Release()
				return nil
			}),
		}, nil)
		got := callOpen(t.Context(), startPair(t, vat.Config{Offer: anyShop{owner}}).shop)
		defer got.Release()
		wantAlive(t, s)
	})
}

// TestReleaseAfterStart releases an object right after it was passed in a call, while another caller was woken and has yet to run.
func TestReleaseAfterStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Minute) // for timers of the vats
		p := newPair(t, &shop{greet: polite}, vat.Config{})
		var client *engine.Engine
		spy := newShop(&shop{greet: func(ctx context.Context, _ string) (string, error) {
			client, _ = engine.Serving(ctx)
			return "", nil
		}})
		for range 2 { // The second time, the reference learns where its calls go.
			if _, err := callAsk(t.Context(), p.shop, spy, ""); err != nil {
				t.Fatal(err)
			}
		}
		synctest.Wait()

		mayEnd := make(chan struct{})
		s := &shop{ended: make(chan struct{}), greet: func(context.Context, string) (string, error) {
			<-mayEnd
			return "", nil
		}}
		passed := newShop(s)
		client.Loop.Callers.Woke()
		c := ref.Begin(t.Context(), p.shop, ask, two, 0)
		defer c.End()
		c.Params().SetRef(0, passed)
		c.Start()
		passed.Release()
		client.Loop.Callers.Resumed()
		wantAlive(t, s)
		close(mayEnd)
		if err := c.Wait().Err(); err != nil {
			t.Error(err)
		}
	})
}

// TestReleaseBeforeTurn releases an object right after it was passed in a call, while another goroutine runs the loop.
func TestReleaseBeforeTurn(t *testing.T) {
	for _, isOfOtherVat := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			defer time.Sleep(time.Minute) // for timers of the vats
			p := newPair(t, &shop{greet: polite}, vat.Config{})
			var client *engine.Engine
			spy := newShop(&shop{greet: func(ctx context.Context, _ string) (string, error) {
				client, _ = engine.Serving(ctx)
				return "", nil
			}})
			if _, err := callAsk(t.Context(), p.shop, spy, ""); err != nil {
				t.Fatal(err)
			}
			s := &shop{ended: make(chan struct{}), greet: polite}
			passed := newShop(s)
			if isOfOtherVat { // A call without a vat gives the reference one of its own.
				if _, err := callGreet(t.Context(), passed, "first"); err != nil {
					t.Fatal(err)
				}
			}

			mayGoOn := make(chan struct{})
			go client.Loop.Run(func() { <-mayGoOn })
			synctest.Wait()
			c := ref.Begin(t.Context(), p.shop, ask, two, 0)
			c.Params().SetRef(0, passed)
			c.Start()
			passed.Release()
			wantAlive(t, s)
			close(mayGoOn)
			if err := c.Wait().Err(); err != nil {
				t.Error(err)
			}
			c.End()
		})
	}
}

func TestReleasedAreNotSame(t *testing.T) {
	p := newPair(t, &shop{greet: polite}, vat.Config{})
	a, b := callOpen(t.Context(), p.shop), callOpen(t.Context(), p.shop)
	a.Release()
	b.Release()
	if a.IsSame(anyShop{b}) {
		t.Error("references to two objects are the same after their release")
	}
}
