package ref_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

var errNoMore = errors.New("no more")

// newBound returns a reference to x through a relay of v, and a function that ends the relay's
// calls.
func newBound(t *testing.T, v *vat.Vat, x ref.Ref) (ref.Ref, func()) {
	bound, end := context.WithCancelCause(t.Context())
	by, relay := vat.NewRelayWith[anyShop](v, vat.RelayConfig{Context: bound})
	relay.Connect(vat.ToClient(v, anyShop{x}))
	t.Cleanup(func() { relay.Hold().Release() })
	return by.Ref, func() { end(errNoMore) }
}

func wantNoMore(t *testing.T, call string, err error) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), errNoMore.Error()) {
		t.Errorf("%s = %v, want %v", call, err, errNoMore)
	}
}

// greeting is the result of a call of greet.
type greeting struct {
	text string
	err  error
}

func goGreet(ctx context.Context, x ref.Ref, name string) <-chan greeting {
	done := make(chan greeting, 1)
	go func() {
		text, err := callGreet(ctx, x, name)
		done <- greeting{text, err}
	}()
	return done
}

// TestBound ends the context that calls are bound to while one call runs and another waits. The waiting call never begins. The running
// call fails when its method returns, even if the method ignores its context.
func TestBound(t *testing.T) {
	for _, heeds := range []bool{true, false} {
		for _, kind := range []string{"object", "actor"} {
			name := kind + " that ignores its context"
			if heeds {
				name = kind
			}
			t.Run(name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { testBound(t, kind == "actor", heeds) })
			})
		}
	}
}

func testBound(t *testing.T, isActor, heeds bool) {
	begun, goOn := make(chan string, 3), make(chan struct{})
	s := &shop{greet: func(ctx context.Context, name string) (string, error) {
		begun <- name
		if heeds {
			<-ctx.Done()
			return "", context.Cause(ctx)
		}
		<-goOn
		return "too late", nil
	}}
	v, x := startPair(t, vat.Config{}).server, newShop(s)
	if isActor {
		spawned, err := vat.Spawn[anyShop](v, methodsOf, func() *shop { return s })
		if err != nil {
			t.Fatal(err)
		}
		x = spawned.Ref
	}
	by, end := newBound(t, v, x)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	first := goGreet(ctx, by, "first")
	<-begun
	second := goGreet(ctx, by, "second")
	synctest.Wait()
	end()
	wantNoMore(t, "the call that has waited", (<-second).err)
	close(goOn)
	wantNoMore(t, "the call that has run", (<-first).err)
	synctest.Wait()
	if len(begun) > 0 {
		t.Errorf("greet(%s) has begun after the end", <-begun)
	}
}

// TestBoundTail ends a call whose method has ended in a tail call.
func TestBoundTail(t *testing.T) { synctest.Test(t, testBoundTail) }

func testBoundTail(t *testing.T) {
	begun := make(chan struct{})
	other := newShop(&shop{greet: func(ctx context.Context, _ string) (string, error) {
		close(begun)
		<-ctx.Done()
		return "", context.Cause(ctx)
	}})
	by, end := newBound(t, startPair(t, vat.Config{}).server, newShop(&shop{other: other}))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c := ref.Begin(ctx, by, pass, one, 0)
	c.Start()
	<-begun
	end()
	err := c.Wait().Err()
	c.End()
	wantNoMore(t, "pass()", err)
}
