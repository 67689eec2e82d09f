package route

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/saved/internal/exception"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

// A recordingHost owns all slots, and records the messages to its objects.
type recordingHost struct {
	bystander
	isDown atomic.Bool

	mu     sync.Mutex
	values []uint32
}

func (h *recordingHost) Enter(context.Context, string, uint16) (storeapi.Slot, error) {
	if h.isDown.Load() {
		return storeapi.Slot{}, exception.Disconnected("the host is down")
	}
	return storeapi.NewSlot(recordingSlot{host: h}), nil
}

func (h *recordingHost) Update(_ context.Context, n uint32) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.values = append(h.values, n)
	return nil
}

// want checks the messages since the last check.
func (h *recordingHost) want(t *testing.T, want ...uint32) {
	t.Helper()
	time.Sleep(time.Second)
	h.mu.Lock()
	defer h.mu.Unlock()
	if !slices.Equal(h.values, want) {
		t.Errorf("the object got %v, want %v", h.values, want)
	}
	h.values = nil
}

type recordingSlot struct {
	storeapi.SlotServer
	host *recordingHost
}

func (s recordingSlot) Open(context.Context, string) (ref.Ref, error) {
	return ticker.NewSubscriber(s.host).Ref, nil
}

func (recordingSlot) Left(context.Context) error { return nil }

func (recordingSlot) Leaving(ctx context.Context) error {
	vat.Go(ctx)
	<-ctx.Done()
	return ctx.Err()
}

// withRecordingHost runs a test in virtual time, with a kind that another vat serves.
func withRecordingHost(t *testing.T, test func(*testing.T, *recordingHost, *Kind)) {
	synctest.Test(t, func(t *testing.T) {
		memory, h := transport.NewMemory(), new(recordingHost)
		start := func(name string, offer ref.Object) *vat.Vat {
			network, err := memory.Vat(name, transport.Config{})
			if err != nil {
				t.Fatal(err)
			}
			v, err := vat.New(vat.Config{Network: network, Directory: memory, Offer: offer})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { kernel.Of(v).Abort() })
			return v
		}
		host, caller := start("host", storeapi.NewHost(h)), start("caller", nil)
		test(t, h, New(caller, func(ctx context.Context, _ string) (storeapi.Host, error) {
			return vat.Bootstrap[storeapi.Host](ctx, caller, host.ID()), nil
		}).To("room"))
	})
}

func send(t *testing.T, to ticker.Subscriber, n uint32) {
	t.Helper()
	if err := to.Update(vat.OneWay(t.Context()), n); err != nil {
		t.Error(err)
	}
}

// TestNewReferenceKeepsOrder sends a message on a new reference between two on an older one, as a helper function would.
func TestNewReferenceKeepsOrder(t *testing.T) {
	withRecordingHost(t, func(t *testing.T, h *recordingHost, k *Kind) {
		for range 10 { // Batches begin after a round trip.
			first := At[ticker.Subscriber](k, "a")
			for n := uint32(0); n < 6; n += 2 {
				send(t, first, n)
				send(t, At[ticker.Subscriber](k, "a"), n+1)
			}
			h.want(t, 0, 1, 2, 3, 4, 5)
		}
	})
}

// TestReplacedRelayKeepsItsCalls lets a message wait for a host, until nothing refers to its relay. Then At makes another one.
func TestReplacedRelayKeepsItsCalls(t *testing.T) {
	withRecordingHost(t, func(t *testing.T, h *recordingHost, k *Kind) {
		h.isDown.Store(true)
		for n := range uint32(3) {
			r := At[ticker.Subscriber](k, "a")
			send(t, r, n)
			r.Release()
			k.slotOf("a").sweep()
			k.slotOf("a").sweep()
			h.want(t)
		}
		h.isDown.Store(false)
		h.want(t, 0, 1, 2)
	})
}
