package api

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

// A sequence checks that each sender's numbers arrive in order. A number has its sender in the top byte.
type sequence struct {
	t    *testing.T
	next [256]uint32
}

func sequenceMethods(all []ref.Method, s *sequence) []ref.Method {
	return ticker.TickerMethods(ticker.SubscriberMethods(greeting.GreeterMethods(all, s), s), s)
}

func (s *sequence) Update(_ context.Context, number uint32) error {
	if sender, n := number>>24, number&(1<<24-1); n != s.next[sender] {
		s.t.Errorf("sender %d: got number %d, want %d", sender, n, s.next[sender])
	}
	s.next[number>>24] = number&(1<<24-1) + 1
	return nil
}

func (s *sequence) Greet(ctx context.Context, text string) (_ string, err error) {
	var number uint32
	_, _ = fmt.Sscan(text, &number)
	return "", s.Update(ctx, number)
}

// Subscribe takes its number from the metadata. Its parameters have a reference, so it never takes the fast path.
func (s *sequence) Subscribe(ctx context.Context, x ticker.Subscriber) error {
	x.Release()
	_, err := s.Greet(ctx, vat.Metadata(ctx)["number"])
	return err
}

// sendNumber sends a number in one of the ways that a program has, most of which don't wait.
func sendNumber(ctx context.Context, x ref.Ref, way int, number uint32) error {
	withNumber := func(ctx context.Context) context.Context { return vat.WithMetadata(ctx, "number", fmt.Sprint(number)) }
	switch way {
	case 0:
		return ticker.Subscriber{Ref: x}.Update(ctx, number)
	case 1:
		return ticker.Ticker{Ref: x}.Subscribe(vat.OneWay(withNumber(ctx)), ticker.Subscriber{Ref: x})
	case 2:
		return ticker.Subscriber{Ref: x}.Update(vat.OneWay(withNumber(ctx)), number)
	case 3:
		vat.Start(ctx, func(ctx context.Context) error {
			_, err := greeting.Greeter{Ref: x}.Greet(ctx, fmt.Sprint(number))
			return err
		})
		return nil
	}
	return ticker.Subscriber{Ref: x}.Update(vat.OneWay(ctx), number)
}

// TestOrderAcrossPaths has local and remote senders that switch between the fast paths and the loop, in real time. Each begins
// on a promise, which resolves meanwhile.
func TestOrderAcrossPaths(t *testing.T) {
	memory, ctx := transport.NewMemory(), t.Context()
	start := func(name string, cfg vat.Config) *vat.Vat {
		cfg.Network, _ = memory.Vat(name, transport.Config{})
		cfg.Directory = memory
		v, err := vat.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = kernel.Of(v).Abort() })
		return v
	}
	var own ref.Ref
	host := start("host", vat.Config{OfferBy: func(v *vat.Vat) (_ ref.Object, err error) {
		own, err = vat.Spawn[ref.Ref](v, sequenceMethods, func() *sequence { return &sequence{t: t} }, vat.Admitting(actors.Admission{Calls: 1 << 16}))
		return own, err
	}})
	other := start("other", vat.Config{})
	remote := vat.Bootstrap[ref.Ref](ctx, other, host.ID())

	count := uint32(longtests.Pick(4000, 200_000))
	var senders sync.WaitGroup
	for sender := range uint32(6) {
		v, target := host, own
		if sender%2 == 1 {
			v, target = other, remote
		}
		x, resolver := vat.NewPromise[ref.Ref](v)
		time.AfterFunc(time.Duration(sender)*time.Millisecond, func() { resolver.Fulfill(target) })
		senders.Go(func() {
			rnd := rand.New(rand.NewPCG(uint64(sender), 0))
			for n := range count {
				if err := sendNumber(ctx, x, rnd.IntN(5+10*int(sender)), sender<<24|n); err != nil {
					t.Errorf("sender %d, number %d: %v", sender, n, err)
					return
				}
			}
			if err := sendNumber(ctx, x, 0, sender<<24|count); err != nil {
				t.Error(err)
			}
		})
	}
	senders.Wait()
	if n := host.DeadLetters() + other.DeadLetters(); n > 0 {
		t.Errorf("%d dead letters", n)
	}
}

// A relayer passes its calls on with a tail call.
type relayer struct{ to greeting.Greeter }

func (r *relayer) Greet(ctx context.Context, name string) (string, error) {
	if len(name) < 2000 {
		return r.to.Greet(vat.Tail(ctx), name+".")
	}
	if name[0] == 'w' {
		<-ctx.Done()
	}
	return "end", ctx.Err()
}

// TestTailCallOnFastPath makes more tail calls on one actor than its mailbox holds, and cancels the last call of such a chain.
func TestTailCallOnFastPath(t *testing.T) {
	inWorld(t, func(w *world) {
		r := new(relayer)
		r.to, _ = vat.Spawn[greeting.Greeter](w.at("alice").Vat, greeting.GreeterMethods, func() greeting.GreeterServer { return r })
		ctx, cancel := context.WithTimeout(w.Context(), time.Second)
		defer cancel()
		if _, err := r.to.Greet(ctx, "w"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a chain that waits = %v", err)
		}
		if got, err := r.to.Greet(w.Context(), ""); got != "end" || err != nil {
			t.Errorf("Greet() = %q, %v", got, err)
		}
	}, "alice")
}
