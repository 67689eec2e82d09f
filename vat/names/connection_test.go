package names

import (
	"context"
	"runtime"
	"testing"
	"time"

	"github.com/vatwork/vatwork/vat/ref"
)

// TestWaitingKeepsReference waits on live references that nothing else holds, while the garbage collector runs.
func TestWaitingKeepsReference(t *testing.T) {
	for name, wait := range map[string]func(context.Context, ref.Ref) error{
		"Ready": Ready[ref.Ref],
		"Connections": func(ctx context.Context, x ref.Ref) (err error) {
			for now := range Connections(ctx, x) {
				if err = now.Err; err == nil {
					break
				}
			}
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			tc := newTestCluster(t, "a")
			a, done := tc.nodes["a"], make(chan error, 1)
			go func() { done <- wait(t.Context(), Find[ref.Ref](a.vat, a.registry.Local, "late")) }()
			for range 10 {
				runtime.GC()
				time.Sleep(5 * time.Millisecond) // for the finalizers
			}
			tc.publish(tc.own("a"), "late", a.object(t))
			if err := <-done; err != nil {
				t.Error(err)
			}
		})
	}
}
