package nodetest_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/nodetest"
)

// A test in a bubble of its own can use a real node, as long as it waits for no timer.
func TestNewInBubble(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := nodetest.New(t).Start("a")
		object := greeting.GreeterFunc(func(_ context.Context, name string) (string, error) { return "hello " + name, nil })
		if err := vatwork.Publish(t.Context(), node, "greeter", object); err != nil {
			t.Fatal(err)
		}
		if got, err := vatwork.Find[greeting.Greeter](node, "greeter").Greet(t.Context(), "ann"); got != "hello ann" {
			t.Errorf("Greet() = %q, %v", got, err)
		}
	})
}
