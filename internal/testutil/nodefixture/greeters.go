package nodefixture

import (
	"context"

	"github.com/vatwork/vatwork/examples/hello/greeting"
)

// Greet calls g, and waits for the result.
func Greet(ctx context.Context, g greeting.Greeter, name string) error {
	answer, release := g.Greet(ctx, func(p greeting.Greeter_greet_Params) error { return p.SetName(name) })
	defer release()
	_, err := answer.Struct()
	return err
}

// Slow is a greeter that closes Entered when it is called, and answers when GoOn is closed.
type Slow struct{ Entered, GoOn chan struct{} }

func (s Slow) Greet(ctx context.Context, call greeting.Greeter_greet) error {
	close(s.Entered)
	select {
	case <-s.GoOn:
	case <-ctx.Done():
		return ctx.Err()
	}
	res, err := call.AllocResults()
	if err != nil {
		return err
	}
	return res.SetGreeting("done")
}

// NewSlow returns a Slow for one call.
func NewSlow() Slow { return Slow{make(chan struct{}), make(chan struct{})} }
