package saved_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/api/diskkey"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/nodetest"
	. "github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/saved/archive"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/vat"
)

// TestDropHangingMessage drops a message whose method never returns, on the sender's node and on another. The next one arrives.
func TestDropHangingMessage(t *testing.T) {
	atPost(t, func(p *post) {
		p.deploy("solo", "filed")
		p.scripts["hang"] = func(ctx context.Context, _ *wallet) error {
			ctx = vat.GoUntilShutdown(ctx)
			<-ctx.Done()
			return ctx.Err()
		}
		host, err := vatwork.Lookup[storeapi.Host](p.Context(), p.front, storeapi.GroupName("shared"))
		p.check(err)
		defer host.Release()
		for kind, to := range map[string]string{"shared": "shared/b", "filed": "filed/b"} {
			p.check(p.tell("shared/a", to, "hang", 1))
			p.check(p.at("shared/a").Pay(p.Context(), to, 5))
			time.Sleep(5 * time.Second)
			list, _, _, err := host.StuckMessages(p.Context(), kind, "b", 10, false)
			if len(list) != 1 || !list[0].IsRunning {
				p.Fatalf("the stuck messages are %+v, %v, want a running one", list, err)
			}
			_, err = host.DropMessage(p.Context(), "shared", "a", list[0].Number, false)
			p.check(err)
			time.Sleep(time.Second)
			p.wantCents(to, 5)
		}
	})
}

// TestOutboxFilledByMessages has another object's messages fill a worker's queue of messages to itself. The first of them can
// still send its next step. Otherwise the queue would never move again.
func TestOutboxFilledByMessages(t *testing.T) {
	atPost(t, func(p *post) {
		var isOpen atomic.Bool
		p.scripts["fill"] = func(ctx context.Context, w *wallet) error {
			return Write(ctx, sendScript(w.At("shared/worker"), "step", MaxOutbox))
		}
		p.scripts["step"] = func(ctx context.Context, w *wallet) error {
			if !isOpen.Load() || w.Cents == 3 { // The rest would only make the test slow.
				return errors.New("closed")
			}
			return errors.Join(addCent(ctx, w), Write(ctx, sendScript(w.At("shared/worker"), "step", 1)))
		}
		p.check(p.tell("shared/a", "shared/worker", "fill", 2))
		time.Sleep(time.Second)
		if n := p.metric("outbox_messages"); n != 2*MaxOutbox {
			p.Fatalf("%v messages wait, want a full outbox", n)
		}
		isOpen.Store(true)
		time.Sleep(10 * time.Second)
		p.wantCents("shared/worker", 3)
	})
}

// TestSendWithKeyCreatesNoObject checks that a sender without a state stays without an entry, which would never expire.
func TestSendWithKeyCreatesNoObject(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		var runs atomic.Int64
		p := newPost(t, sim, scripts{
			"send":  func(ctx context.Context, w *wallet) error { return Write(ctx, sendScript(w.At("filed/b"), "count", 1)) },
			"count": func(context.Context, *wallet) error { runs.Add(1); return nil },
		})
		s := p.newStore("filed")
		for range 2 {
			p.check(p.at("filed/a").Run(vat.WithIdempotencyKey(t.Context(), "k"), "send"))
		}
		p.awaitDelivery(time.Minute)
		if runs.Load() != 1 {
			t.Errorf("the message ran %d times", runs.Load())
		}
		p.check(s.offline(func(f *archive.Folder) error {
			for row, err := range f.Snapshot(t.Context(), 0, database.Slots-1) {
				p.check(err)
				if row.Key[:1] == diskkey.Objects {
					t.Errorf("the store has the object %q", row.Key)
				}
			}
			return nil
		}))
	})
}

// TestMessageFailsBeforeWrite retries a method that changes its memory, and fails before it writes. It takes effect once.
func TestMessageFailsBeforeWrite(t *testing.T) {
	atPost(t, func(p *post) {
		var runs atomic.Int64
		p.scripts["flaky"] = func(ctx context.Context, w *wallet) error {
			w.Cents++
			if runs.Add(1) < 3 {
				return errors.New("not yet")
			}
			return StartWrite(ctx, Recipe(w.Funds))
		}
		p.check(p.tell("shared/a", "shared/b", "flaky", 1))
		p.awaitDelivery(time.Minute)
		p.wantCents("shared/b", 1)
	})
}

// TestSendWithOuterContext refuses a call that would bypass the outbox, but not one that another goroutine makes meanwhile.
func TestSendWithOuterContext(t *testing.T) {
	atPost(t, func(p *post) {
		err := p.in("shared/a", func(outer context.Context, w *wallet) error {
			return Write(outer, Send(func(ctx context.Context) error {
				other := make(chan error)
				go func() { other <- w.At("shared/c").Refund(outer, 1) }()
				return errors.Join(<-other, w.At("shared/b").Refund(ctx, 1), w.At("shared/b").Refund(outer, 10))
			}))
		})
		if err == nil || !strings.Contains(err.Error(), "the method's context") {
			p.Errorf("the write returns %v", err)
		}
		p.awaitDelivery(0)
		p.wantCents("shared/b", 0)
		p.wantCents("shared/c", 1)
	})
}
