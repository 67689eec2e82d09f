//go:build (amd64 || arm64) && !purego

package habits

import (
	"bytes"
	"context"
	"runtime"
	"runtime/pprof"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/nodetest"
)

// TestMethodsShareNoThreadState has methods that leave their thread locked and their goroutine labeled. Another actor sees
// neither, whether the calls are local or remote.
func TestMethodsShareNoThreadState(t *testing.T) {
	ctx, nodes := t.Context(), nodetest.New(t)
	host, user := nodes.Start("host"), nodes.Start("user")
	thread := func() string { return strconv.Itoa(syscall.Gettid()) }
	fixture.Check(t, vatwork.Publish(ctx, host, "untidy", spawnDesk(host.Vat(), func(ctx context.Context, what string) (string, error) {
		if what == "lock" {
			runtime.LockOSThread()
		} else {
			pprof.SetGoroutineLabels(pprof.WithLabels(ctx, pprof.Labels("tenant", "untidy")))
		}
		return thread(), nil
	})))
	fixture.Check(t, vatwork.Publish(ctx, host, "other", spawnDesk(host.Vat(), func(_ context.Context, what string) (string, error) {
		if what == "lock" {
			return thread(), nil
		}
		var profile bytes.Buffer
		err := pprof.Lookup("goroutine").WriteTo(&profile, 1)
		return profile.String(), err
	})))
	for _, from := range []*vatwork.Node{host, user} {
		untidy, other := vatwork.Find[Desk](from, "untidy"), vatwork.Find[Desk](from, "other")
		for range 10 {
			locked := fixture.Must(untidy.Ask(ctx, "lock"))
			for range 10 {
				if fixture.Must(other.Ask(ctx, "lock")) == locked {
					t.Fatal("another actor runs on the locked thread")
				}
			}
		}
		fixture.Must(untidy.Ask(ctx, "label"))
		for stack := range strings.SplitSeq(fixture.Must(other.Ask(ctx, "label")), "\n\n") {
			if strings.Contains(stack, "writeGoroutine") && strings.Contains(stack, `"untidy"`) {
				t.Errorf("another actor runs with the labels:\n%s", stack)
			}
		}
	}
}
