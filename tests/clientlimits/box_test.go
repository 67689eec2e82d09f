package clientlimits

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/vat"
)

const mib = 1 << 20

// A box counts what it receives. The boxes that it makes add to the same count.
type box struct {
	delay    time.Duration
	received *atomic.Int64

	mu   sync.Mutex
	kept []Box
}

func newBox(delay time.Duration) *box { return &box{delay: delay, received: new(atomic.Int64)} }

func (b *box) Put(context.Context, []byte) error {
	time.Sleep(b.delay)
	b.received.Add(1)
	return nil
}

func (b *box) Push(ctx context.Context, data []byte) error { return b.Put(ctx, data) }

func (b *box) Get(_ context.Context, size uint32) ([]byte, error) {
	b.received.Add(1)
	return make([]byte, size), nil
}

func (b *box) Keep(_ context.Context, other Box) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.kept = append(b.kept, other)
	return nil
}

func (b *box) Make(ctx context.Context, afterMillis uint32, _ []byte) (Box, error) {
	if afterMillis > 0 {
		vat.Go(ctx)
		time.Sleep(time.Duration(afterMillis) * time.Millisecond)
	}
	return NewBox(&box{delay: b.delay, received: b.received}), nil
}

func (b *box) first() Box {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.kept[0]
}

// serve publishes b at a node, and returns the client's reference to it. That reference breaks if the session ends.
func serve(t *testing.T, node *vatwork.Node, client *vatwork.Client, name string, b *box) Box {
	t.Helper()
	check(t, vatwork.Publish(t.Context(), node, name, NewBox(b)))
	var x Box
	check(t, vat.Retry(t.Context(), func() (err error) {
		x, err = vatwork.Lookup[Box](t.Context(), client, name)
		return err
	}))
	return x
}

// makeBoxes returns n resolved references to new boxes at the host of x.
func makeBoxes(t *testing.T, x Box, n int) []Box {
	t.Helper()
	all := make([]Box, n)
	for i := range all {
		all[i] = x.Make(t.Context(), 0, nil)
		if i%500 == 499 || i == n-1 {
			check(t, all[i].Resolve(t.Context()))
		}
	}
	return all
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func limited(l vat.Limits) func(*vatwork.ClientConfig) {
	return func(c *vatwork.ClientConfig) { c.Limits = l }
}
