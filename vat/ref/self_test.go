package ref_test

import (
	"context"
	"testing"

	"github.com/vatwork/vatwork/vat"
)

// TestSelf lets an object call itself.
func TestSelf(t *testing.T) { forBoth(t, testSelf) }

func testSelf(t *testing.T, newPair starter) {
	p := newPair(t, &shop{greet: func(ctx context.Context, name string) (string, error) {
		if name != "both" {
			return polite(ctx, name)
		}
		vat.Go(ctx)
		return callGreet(ctx, vat.Self[anyShop](ctx).Ref, "self")
	}}, vat.Config{})
	if got, err := callGreet(t.Context(), p.shop, "both"); got != "Hello, self" || err != nil {
		t.Errorf("greet() = %q, %v", got, err)
	}
	if self := vat.Self[anyShop](t.Context()); self.Resolve(t.Context()) == nil {
		t.Error("Self() outside of a method is a good reference")
	}
}
