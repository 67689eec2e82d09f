package workers

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/api/memberapi"
	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/names"
)

// A failingWorker's Count fails with a private detail, such as the runtime's own errors have.
type failingWorker struct{ worker }

func (failingWorker) Count(context.Context, uint32, Sink) error {
	time.Sleep(time.Second)
	return fmt.Errorf("failed: %w", errcode.Private(errors.New("secret")))
}

// TestErrorsAreRedacted checks that only members get private details, whichever side has dialed.
func TestErrorsAreRedacted(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		host, second, third := w.roles()
		x := w.hireAs("x", failingWorker{"x"}, listening, w.via(second))
		check := func(who string, at vatwork.Finder, isMember bool) {
			ref, _ := w.pick(at)
			err := ref.Count(w.ctx, 0, Sink{})
			if err == nil || strings.Contains(err.Error(), "secret") != isMember || !isDirect(at, ref, x) {
				t.Errorf("%s gets %v; direct: %v", who, err, isDirect(at, ref, x))
			}
		}
		dialed := w.Dial("dialed", listening)
		d := dialed.Directory()
		defer d.Release()
		must(0, names.Publish(w.ctx, d, "dialed", NewWorker(worker("dialed"))))
		vatwork.PublishFor(w.Node(second), "peer", func(ctx context.Context, _ transport.VatID) (Worker, error) {
			return vatwork.Lookup[Worker](ctx, w.Node(second), "dialed")
		})
		peer := must(vatwork.Lookup[Worker](w.ctx, x, "peer"))
		defer peer.Release()
		must(peer.Work(w.ctx, 0))
		check("a client that the worker has dialed", dialed, false)
		check("a guest", w.Dial("guest"), false)
		check("its node", w.Node(second), true)
		check("another member", w.Node(third), true)
		time.Sleep(2 * time.Minute)
		check("a later guest", w.Dial("later"), false)
		check("the scheduler's node", w.Node(host), true)
	})
}

// TestGuestFloods has one guest make more calls than a node would accept. The worker refuses the rest, and serves others.
func TestGuestFloods(t *testing.T) {
	longtests.Extra(t)
	longtests.Slow(t)
	simulate(t, func(t *testing.T, w *world) {
		x := w.hire("x", listening)
		a := w.Node("a")
		must(0, vatwork.Publish(w.ctx, a, "on a node", NewWorker(worker("a"))))
		greedy, modest := w.Dial("greedy"), w.Dial("modest")
		flood := func(target Worker) int64 {
			var refused atomic.Int64
			for range vat.DefaultLimits().Calls + 100 {
				go func() {
					if _, err := target.Work(w.ctx, 5000); exc.TypeOf(err) == exc.Overloaded {
						refused.Add(1)
					}
				}()
				time.Sleep(10 * time.Microsecond)
			}
			time.Sleep(time.Second)
			return refused.Load()
		}
		want := flood(must(vatwork.Lookup[Worker](w.ctx, greedy, "on a node")))
		time.Sleep(10 * time.Second)
		target, _ := w.pick(greedy)
		if got := flood(target); got == 0 || got < want-5 || got > want+5 { // The node also counts the client's watches.
			t.Errorf("the worker refused %d calls, and a node %d", got, want)
		}
		var ref Worker
		if took := timed(func() { ref, _ = w.pick(modest) }); took > 500*time.Millisecond || !isDirect(modest, ref, x) {
			t.Errorf("another guest waited %v; direct: %v", took, isDirect(modest, ref, x))
		}
		time.Sleep(10 * time.Second)
	})
}

// TestSilentGuest cuts off one reader in the middle of a stream.
func TestSilentGuest(t *testing.T) {
	longtests.Extra(t)
	longtests.Slow(t)
	simulate(t, func(t *testing.T, w *world) {
		x := w.hire("x", listening)
		silent, _ := w.pick(w.Dial("silent"))
		healthy, _ := w.pick(w.Dial("healthy"))
		lost := w.stream(silent, 10000)
		time.Sleep(time.Second)
		w.Partition("silent")
		if took := timed(func() { must(w.stream(healthy, 50)()) }); took > 6*time.Second {
			t.Errorf("another guest's stream took %v", took)
		}
		if took := timed(func() { _, _ = lost() }); took > 12*time.Second {
			t.Errorf("the reader noticed the loss after another %v", took)
		}
		time.Sleep(90 * time.Second)
		if err := x.Close(); err != nil {
			t.Errorf("the lost guest holds up Close: %v", err)
		}
	})
}

func TestNodeConfirmsOnlyMembers(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		x, expelled := w.hire("x", listening, w.via("a")), w.Node("c").Vat().ID()
		members := vat.FromClient[memberapi.Members](x.Vat(), capnp.Client(x.Directory()))
		defer members.Release()
		allowed := w.Dial("allowed").Vat().ID()
		w.Kill(w.Node("c"))
		must(0, w.Node("a").Member().Expel(expelled, "test"))
		for id, want := range map[transport.VatID]bool{w.Node("b").Vat().ID(): true, expelled: false, allowed: false, "": false} {
			if got, err := members.Has(w.ctx, string(id)); got != want || err != nil {
				t.Errorf("Has(%q) = %v, %v", id, got, err)
			}
		}
	})
}
