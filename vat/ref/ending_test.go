package ref_test

import (
	"context"
	"testing"

	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// TestTail ends a method in a tail call. The object runs the next call before the tail call has returned, even if the method has to wait for the
// results: because the other object belongs to another vat of the program, or because an interceptor may see them.
func TestTail(t *testing.T) {
	same := func(*testing.T, ref.Ref) {}
	elsewhere := func(t *testing.T, other ref.Ref) { // The first call gives an object its vat.
		if _, err := callGreet(t.Context(), other, ""); err != nil {
			t.Fatal(err)
		}
	}
	intercept := func(ctx context.Context, _ vat.ClientCall, next func(context.Context) error) error {
		return next(ctx)
	}
	for name, c := range map[string]struct {
		prepare func(*testing.T, ref.Ref)
		config  vat.Config
	}{
		"ends":        {same, vat.Config{}},
		"other vat":   {elsewhere, vat.Config{}},
		"interceptor": {same, vat.Config{ClientInterceptors: []vat.ClientInterceptor{intercept}}},
	} {
		t.Run(name, func(t *testing.T) {
			forBoth(t, func(t *testing.T, newPair starter) { testTail(t, newPair, c.prepare, c.config) })
		})
	}
}

func testTail(t *testing.T, newPair starter, prepare func(*testing.T, ref.Ref), config vat.Config) {
	goOn := make(chan struct{})
	other := newShop(&shop{greet: func(_ context.Context, name string) (string, error) {
		if name == "first" {
			<-goOn
		}
		return "other: " + name, nil
	}})
	prepare(t, other)
	p := newPair(t, &shop{greet: polite, other: other}, config)
	first := ref.Begin(t.Context(), p.shop, pass, one, 0)
	first.Params().SetText(0, "first")
	first.Start()
	if got, err := callGreet(t.Context(), p.shop, "second"); got != "Hello, second" || err != nil {
		t.Errorf("greet() = %q, %v", got, err)
	}
	close(goOn)
	r := first.Wait()
	defer first.End()
	if got := r.Text(0); got != "other: first" || r.Err() != nil {
		t.Errorf("pass() = %q, %v", got, r.Err())
	}
}

// TestEarly calls a reference in the results while the method waits for that call.
func TestEarly(t *testing.T) { forBoth(t, testEarly) }

func testEarly(t *testing.T, newPair starter) {
	heard := make(chan string, 1)
	other := newShop(&shop{greet: func(_ context.Context, name string) (string, error) {
		heard <- name
		return "", nil
	}})
	p := newPair(t, &shop{other: other, heard: heard}, vat.Config{})
	c := ref.Begin(t.Context(), p.shop, lend, one, 0)
	lent := c.Ref(0)
	c.Start()
	if _, err := callGreet(t.Context(), lent, "early"); err != nil {
		t.Error(err)
	}
	r := c.Wait()
	defer c.End()
	if got := r.Text(1); got != "early" || r.Err() != nil {
		t.Errorf("lend() = %q, %v", got, r.Err())
	}
}

// TestEarlyAfterTail returns a reference early after a tail call. That is too late to matter, and no error.
func TestEarlyAfterTail(t *testing.T) {
	forBoth(t, func(t *testing.T, newPair starter) {
		other, early := newShop(&shop{greet: polite}), make(chan error, 1)
		defer other.Release()
		p := newPair(t, &shop{greet: func(ctx context.Context, name string) (string, error) {
			text, err := callGreet(vat.Tail(ctx), other, name)
			ref.IncomingOf(ctx).ResultRefs(0)
			early <- vat.ReturnEarly(ctx, other)
			return text, err
		}}, vat.Config{})
		if got, err := callGreet(t.Context(), p.shop, "you"); got != "Hello, you" || err != nil {
			t.Errorf("greet() = %q, %v", got, err)
		}
		if err := <-early; err != nil {
			t.Errorf("Early() = %v", err)
		}
	})
}
