package ref_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

// TestInterceptors makes calls of each form through interceptors on both sides.
func TestInterceptors(t *testing.T) { forBoth(t, testInterceptors) }

func testInterceptors(t *testing.T, newPair starter) {
	var mu sync.Mutex
	var seen []string
	note := func(side string, m capnp.Method) {
		mu.Lock()
		defer mu.Unlock()
		seen = append(seen, side+" "+m.MethodName)
	}
	type key struct{}
	p := newPair(t, &shop{
		greet: func(ctx context.Context, name string) (string, error) {
			return fmt.Sprint(name, " ", vat.Metadata(ctx)["tenant"], " ", ctx.Value(key{})), nil
		},
		write: func([]byte) error { return errors.New("full") },
	}, vat.Config{
		ServerInterceptors: []vat.ServerInterceptor{func(ctx context.Context, call vat.ServerCall, next func(context.Context) error) error {
			note("served", call.Method)
			if !call.Args().IsValid() {
				return errors.New("no parameters")
			}
			return next(context.WithValue(ctx, key{}, "added"))
		}},
		ClientInterceptors: []vat.ClientInterceptor{func(ctx context.Context, call vat.ClientCall, next func(context.Context) error) error {
			note("sent", call.Method)
			return next(vat.WithMetadata(ctx, "tenant", "7"))
		}},
	})
	if got, err := callGreet(t.Context(), p.shop, "one"); got != "one 7 added" || err != nil {
		t.Errorf("greet() = %q, %v", got, err)
	}
	if got, err := callAsk(t.Context(), callOpen(t.Context(), p.shop), p.shop, "two"); got != "asked: two 7 added" || err != nil {
		t.Errorf("ask() = %q, %v", got, err)
	}
	if err := callWrite(t.Context(), p.shop, nil); err != nil {
		t.Error(err)
	}
	if err := p.shop.WaitStreaming(t.Context()); err == nil || err.Error() != "test.capnp:Shop.write at server: full" {
		t.Errorf("WaitStreaming() = %v", err)
	}
	slices.Sort(seen)
	want := "[sent ask sent greet sent greet sent open sent write served ask served greet served greet served open served write]"
	if fmt.Sprint(seen) != want {
		t.Errorf("seen %v, want %v", seen, want)
	}
}

// TestCallHooks makes calls of each form with hooks that add metadata, and learn how the calls end.
func TestCallHooks(t *testing.T) { forBoth(t, testCallHooks) }

func testCallHooks(t *testing.T, newPair starter) {
	var mu sync.Mutex
	var seen []string
	hook := func(name string) vat.CallHook {
		return func(ctx context.Context, call vat.ClientCall) (context.Context, func(error)) {
			if call.Method.MethodName == "open" && name == "second" {
				return ctx, nil
			}
			return vat.WithMetadata(ctx, "hook", name), func(err error) {
				mu.Lock()
				defer mu.Unlock()
				seen = append(seen, fmt.Sprintf("%s %s %t %t: %v", name, call.Method.MethodName, call.IsTail, call.Stream != nil, err))
			}
		}
	}
	answer := func(ctx context.Context, name string) (string, error) {
		return name + " " + vat.Metadata(ctx)["hook"], nil
	}
	p := newPair(t, &shop{greet: answer, other: newShop(&shop{greet: answer}), write: func([]byte) error { return errors.New("full") }}, vat.Config{
		CallHooks: []vat.CallHook{hook("first"), hook("second")},
	})
	ctx, cancel := context.WithCancel(t.Context())
	if got, err := callGreet(ctx, callOpen(ctx, p.shop), "one"); got != "one second" || err != nil {
		t.Errorf("greet() = %q, %v", got, err)
	}
	if err := callWrite(ctx, p.shop, nil); err != nil {
		t.Error(err)
	}
	if err := p.shop.WaitStreaming(ctx); err == nil {
		t.Error("WaitStreaming() = nil")
	}
	c := ref.Begin(ctx, p.shop, pass, one, 0)
	c.Params().SetText(0, "two")
	if got := c.Wait().Text(0); got != "two second" {
		t.Errorf("pass() = %q", got)
	}
	c.End()
	cancel()
	if _, err := callGreet(ctx, p.shop, "late"); err == nil {
		t.Error("a call after the end of its context returned no error")
	}
	kernel.Of(p.client).Abort()
	mu.Lock()
	defer mu.Unlock()
	slices.Sort(seen)
	const full = "test.capnp:Shop.write at server: full"
	want := []string{
		"first greet false false: <nil>", "first greet true false: <nil>", "first open false false: <nil>", "first pass false false: <nil>",
		"first write false true: " + full, "second greet false false: <nil>", "second greet true false: <nil>",
		"second pass false false: <nil>", "second write false true: " + full,
	}
	if !slices.Equal(seen, want) {
		t.Errorf("the hooks saw\n%q\nwant\n%q", seen, want)
	}
}

// TestStreams makes streaming calls on two references. Interceptors learn which calls belong together.
func TestStreams(t *testing.T) { forBoth(t, testStreams) }

func testStreams(t *testing.T, newPair starter) {
	var mu sync.Mutex
	seen := map[*vat.Stream]int{}
	p := newPair(t, &shop{greet: polite, write: func([]byte) error { return nil }}, vat.Config{
		ClientInterceptors: []vat.ClientInterceptor{func(ctx context.Context, call vat.ClientCall, next func(context.Context) error) error {
			mu.Lock()
			defer mu.Unlock()
			seen[call.Stream]++
			return next(ctx)
		}},
	})
	first, second := callOpen(t.Context(), p.shop), callOpen(t.Context(), p.shop)
	const pieces = 100
	for range pieces { // The references are resolved meanwhile.
		if err := errors.Join(callWrite(t.Context(), first, nil), callWrite(t.Context(), second, nil)); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(first.WaitStreaming(t.Context()), second.WaitStreaming(t.Context())); err != nil {
		t.Error(err)
	}
	mu.Lock()
	defer mu.Unlock()
	if len(seen) != 3 || seen[nil] != 2 {
		t.Errorf("there are %d streams and %d other calls, want 2 of each", len(seen)-1, seen[nil])
	}
	for s, n := range seen {
		if s != nil && n != pieces {
			t.Errorf("a stream has %d calls, want %d", n, pieces)
		}
	}
}

// TestResolveAfterInterceptedFailure waits for the result of a call that has failed before the interceptors return.
func TestResolveAfterInterceptedFailure(t *testing.T) {
	forBoth(t, func(t *testing.T, newPair starter) {
		refusal := errors.New("not today")
		p := newPair(t, &shop{greet: polite}, vat.Config{
			ClientInterceptors: []vat.ClientInterceptor{func(_ context.Context, call vat.ClientCall, _ func(context.Context) error) error {
				return refusal
			}},
		})
		opened := callOpen(t.Context(), p.shop)
		defer opened.Release()
		if err := opened.Resolve(t.Context()); !errors.Is(err, refusal) {
			t.Errorf("Resolve() = %v, want %v", err, refusal)
		}
	})
}
