package route

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/saved/internal/exception"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

// A bystander is a node that still names a failed one as the owner of all slots.
type bystander struct{ storeapi.HostServer }

func (bystander) Owners(context.Context, uint64) (nodes []string, places []uint16, version uint64, _ error) {
	for range storeapi.Slots {
		places = append(places, 1)
	}
	return []string{"failed"}, places, 1, nil
}

// TestOutageIsShared counts the lookups of 100 callers during an outage of two seconds.
func TestOutageIsShared(t *testing.T) {
	const callers = 100
	for name, c := range map[string]struct {
		wait    func(context.Context, *Kind)
		counted string
	}{
		"Lookup": {func(ctx context.Context, k *Kind) { _, _ = k.Lookup(ctx, "a") }, storeapi.HostName("failed")},
		"feed":   {func(ctx context.Context, k *Kind) { _, _ = k.Latest(ctx, "a") }, storeapi.GroupName("room")},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				key, err := transport.NewIdentity()
				if err != nil {
					t.Fatal(err)
				}
				network, err := transport.ListenTLS("", key, transport.Config{})
				if err != nil {
					t.Fatal(err)
				}
				v, err := vat.New(vat.Config{Network: network})
				if err != nil {
					t.Fatal(err)
				}
				defer kernel.Of(v).Abort()
				var lookups atomic.Int32
				k := New(v, func(_ context.Context, name string) (storeapi.Host, error) {
					if name == c.counted {
						lookups.Add(1)
					}
					time.Sleep(time.Millisecond)
					if name == storeapi.HostName("failed") {
						return storeapi.Host{}, exception.Disconnected("no answer")
					}
					return storeapi.NewHost(bystander{}), nil
				}).To("room")
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
				defer cancel()
				var waiting sync.WaitGroup
				for range callers {
					waiting.Go(func() { c.wait(ctx, k) })
				}
				waiting.Wait()
				if n := lookups.Load(); n < 10 || n > 4*callers {
					t.Errorf("%d lookups, want one caller's retries, and only a few of each other caller", n)
				}
				time.Sleep(time.Second) // Canceled lookups return.
			})
		})
	}
}
