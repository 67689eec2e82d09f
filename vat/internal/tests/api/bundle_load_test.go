package api

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

// An audience is many actors in the vat host, to which the vat sender has references. It uses the real clock, because
// vats in a bubble share no goroutines.
type audience struct {
	*testing.T
	sender, host *vat.Vat
	all          []ticker.Subscriber
	ran          atomic.Int64
	unstick      func()
}

const audienceSize, audienceMailbox, stuckEvery, failingBit = 600, 16, 100, 1 << 31

type attendee struct {
	*audience
	last  uint32
	stuck chan struct{} // nil for most
}

func (x *attendee) Update(ctx context.Context, n uint32) error {
	if x.stuck != nil {
		select {
		case <-x.stuck:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if x.last++; n&^failingBit != x.last {
		x.Errorf("got message %d, want %d", n&^failingBit, x.last)
	}
	if x.ran.Add(1); n&failingBit != 0 {
		return gameOver
	}
	return nil
}

// withAudience runs f with and without bundles. Every hundredth actor is stuck, and has a full mailbox.
func withAudience(t *testing.T, f func(*audience)) {
	for name, features := range map[string]transport.Features{"bundles": transport.AllFeatures, "older": transport.AllFeatures &^ featureBundles} {
		t.Run(name, func(t *testing.T) {
			stuck, got := make(chan struct{}), make(chan ticker.Subscriber, 1)
			a := &audience{T: t, unstick: sync.OnceFunc(func() { close(stuck) })}
			a.sender = a.start("sender", transport.AllFeatures, vat.Config{Offer: ticker.TickerFunc(func(_ context.Context, s ticker.Subscriber) error {
				got <- s
				return nil
			})})
			a.host = a.start("host", features, vat.Config{})
			desk := vat.Bootstrap[ticker.Ticker](t.Context(), a.host, a.sender.ID(), a.sender.Addrs()...)
			for i := range audienceSize {
				x := &attendee{audience: a}
				if i%stuckEvery == 0 {
					x.stuck = stuck
				}
				s, err := vat.Spawn[ticker.Subscriber](a.host, ticker.SubscriberMethods, func() ticker.SubscriberServer { return x },
					vat.Admitting(actors.Admission{Calls: audienceMailbox}))
				a.check(errors.Join(err, desk.Subscribe(t.Context(), s)))
				a.all = append(a.all, <-got)
			}
			for n := range uint32(audienceMailbox) {
				for _, s := range a.all {
					a.check(s.Update(vat.OneWay(t.Context()), n+1))
				}
			}
			a.await("messages", a.ran.Load, audienceSize*audienceMailbox-stuckMessages)
			f(a)
		})
	}
}

const stuckMessages = audienceSize / stuckEvery * audienceMailbox

func (a *audience) start(name string, features transport.Features, cfg vat.Config) *vat.Vat {
	network, err := transport.ListenPlain("127.0.0.1:0", name, transport.Config{Features: features})
	a.check(err)
	cfg.Network, cfg.Logger = network, slog.New(slog.DiscardHandler)
	v, err := vat.New(cfg)
	a.check(err)
	a.Cleanup(func() { _ = kernel.Of(v).Abort() })
	return v
}

func (a *audience) check(err error) {
	if err != nil {
		a.Helper()
		a.Fatal(err)
	}
}

func (a *audience) await(what string, count func() int64, want int64) {
	a.Helper()
	for end := time.Now().Add(2 * time.Minute); count() != want; time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			a.Fatalf("%d %s, want %d", count(), what, want)
		}
	}
}

func (a *audience) deadLetters() int64 { return int64(a.sender.DeadLetters()) }

// TestBundlesBesideStuckReceivers mixes messages, failures and calls, while an operator's listing inflates all thin entries.
func TestBundlesBesideStuckReceivers(t *testing.T) {
	longtests.Extra(t)
	withAudience(t, func(a *audience) {
		const senders, each = 4, 5000
		var failed atomic.Int64
		var all sync.WaitGroup
		for g := range senders {
			all.Go(func() {
				sent := map[int]uint32{}
				for n, i := 0, 0; n < each; n++ {
					for i%stuckEvery == 0 || rand.IntN(2) == 0 {
						i = rand.IntN(audienceSize/senders)*senders + g
					}
					sent[i]++
					ctx, value := vat.OneWay(a.Context()), audienceMailbox+sent[i]
					switch rand.IntN(100) {
					case 0:
						ctx = a.Context()
					case 1:
						value |= failingBit
						failed.Add(1)
					case 2:
						ctx = vat.WithMetadata(ctx, "key", "value")
					}
					if err := a.all[i].Update(ctx, value); err != nil {
						a.Error(err)
					}
					if n%5000 == 4000 {
						a.sender.Tree()
						a.host.Tree()
					}
				}
			})
		}
		all.Wait()
		ctx, cancel := context.WithTimeout(a.Context(), 100*time.Millisecond)
		defer cancel()
		if err := a.all[0].Update(vat.OneWay(ctx), 0); !errors.Is(err, context.DeadlineExceeded) {
			a.Errorf("a message to a full mailbox: %v", err)
		}
		a.unstick()
		a.await("messages", a.ran.Load, audienceSize*audienceMailbox+senders*each)
		a.await("dead letters", a.deadLetters, failed.Load())
	})
}

// TestBundlesAtStop has a stop of either vat wait for the stuck messages.
func TestBundlesAtStop(t *testing.T) {
	longtests.Extra(t)
	for _, isSender := range []bool{true, false} {
		withAudience(t, func(a *audience) {
			v := a.host
			if isSender {
				v = a.sender
			}
			time.AfterFunc(50*time.Millisecond, a.unstick)
			a.check(v.Shutdown(a.Context()))
			if n := a.ran.Load(); n != audienceSize*audienceMailbox || a.deadLetters() > 0 {
				a.Errorf("%d messages have run, and %d are dead letters", n, a.deadLetters())
			}
		})
	}
}
