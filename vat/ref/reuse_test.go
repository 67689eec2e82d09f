package ref_test

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/vat"
)

// TestReuse ends the contexts of calls while their results arrive. The next calls have their memory, and must not notice.
func TestReuse(t *testing.T) {
	var cancels sync.Map
	p := newPair(t, &shop{greet: func(ctx context.Context, name string) (string, error) {
		if cancel, ok := cancels.LoadAndDelete(name); ok {
			go cancel.(context.CancelFunc)()
		}
		return polite(ctx, name)
	}}, vat.Config{})
	var callers sync.WaitGroup
	for caller := range 100 {
		callers.Go(func() {
			for i := range longtests.Pick(40, 200) {
				name := fmt.Sprint(caller, " ", i)
				ctx, cancel := context.WithCancel(t.Context())
				cancels.Store(name, cancel)
				_, _ = callGreet(ctx, p.shop, name) // either result is right
				name += " again"
				if text, err := callGreet(t.Context(), p.shop, name); text != "Hello, "+name || err != nil {
					t.Errorf("greet(%q) = %q, %v", name, text, err)
					return
				}
			}
		})
	}
	callers.Wait()
}
