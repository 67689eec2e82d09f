package ref_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

// TestCauseOfMethod cancels a call, and then loses the caller of another call. The context of the method tells the cause.
func TestCauseOfMethod(t *testing.T) { forBoth(t, testCauseOfMethod) }

func testCauseOfMethod(t *testing.T, newPair starter) {
	synctest.Test(t, func(t *testing.T) {
		causes := make(chan error, 1)
		p := newPair(t, &shop{greet: func(ctx context.Context, _ string) (string, error) {
			<-ctx.Done()
			causes <- context.Cause(ctx)
			return "", ctx.Err()
		}}, vat.Config{})
		ctx, cancel := context.WithCancel(t.Context())
		go func() { _, _ = callGreet(ctx, p.shop, "") }()
		synctest.Wait()
		cancel()
		if cause := <-causes; cause != context.Canceled {
			t.Errorf("the context has ended with %v, want %v", cause, context.Canceled)
		}
		go func() { _, _ = callGreet(t.Context(), p.shop, "") }()
		synctest.Wait()
		kernel.Of(p.client).Abort()
		cause := <-causes
		if lost, ok := vat.LostVat(cause); !ok || lost != p.client.ID() {
			t.Errorf("the context has ended with %v, want the loss of the client", cause)
		}
	})
}
