package api

import (
	"context"
	"testing"
	"time"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/api/party"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/vat"
)

type actorsByName map[string]ticker.Subscriber

func (all actorsByName) Bar(_ context.Context, name string) (party.CapBar, error) {
	return party.CapBar(all[name]), nil
}

// TestLimitHoldsForFreshReferences makes a new reference for each message to a stuck actor. The sender is held back all the
// same, and its messages to another actor still go through.
func TestLimitHoldsForFreshReferences(t *testing.T) {
	const limit, unresolved = 10, 64
	type lookup = func(context.Context, *hall, ticker.Subscriber) (ticker.Subscriber, error)
	for name, tt := range map[string]struct {
		most    int
		prepare lookup
	}{
		"pipelined": {limit + unresolved, func(_ context.Context, _ *hall, x ticker.Subscriber) (ticker.Subscriber, error) { return x, nil }},
		"resolved": {limit, func(ctx context.Context, _ *hall, x ticker.Subscriber) (ticker.Subscriber, error) {
			return x, x.Resolve(ctx)
		}},
		"narrowed": {limit, func(ctx context.Context, h *hall, x ticker.Subscriber) (ticker.Subscriber, error) {
			defer x.Release()
			narrowed, grant, err := vat.Narrow(ctx, h.at("one").Vat, x, vat.Only(ticker.SubscriberMethods))
			if err == nil {
				h.Cleanup(func() { _ = grant.Revoke(context.Background()) })
			}
			return narrowed, err
		}},
	} {
		for _, at := range []string{"one", "two"} {
			t.Run(name+" at "+at, func(t *testing.T) {
				inHall(t, func(h *hall) {
					unblock, got := make(chan struct{}), make(chan uint32, 100)
					all := actorsByName{
						"stuck":   h.updaterAt(at, "stuck", actors.Admission{Calls: limit}, func(context.Context, uint32) error { <-unblock; return nil }),
						"healthy": h.updaterAt(at, "healthy", actors.Admission{}, func(_ context.Context, n uint32) error { got <- n; return nil }),
					}
					own, _ := vat.Spawn[party.CapBla](h.at(at).Vat, party.CapBlaMethods, func() party.CapBlaServer { return all })
					registry := party.CapBla(h.give(h.keep(greeting.Greeter(own)), at, "one"))
					sendTo := func(name string) func(context.Context) error {
						return func(ctx context.Context) error {
							x, err := tt.prepare(ctx, h, ticker.Subscriber(registry.Bar(h.Context(), name)))
							defer x.Release()
							if err != nil {
								return err
							}
							return post(ctx, x, 1)
						}
					}
					if n := fill(h.Context(), sendTo("stuck")); n < limit || n > tt.most {
						t.Errorf("%d messages were accepted, want %d to %d", n, limit, tt.most)
					}
					ctx, cancel := context.WithTimeout(h.Context(), time.Second)
					defer cancel()
					for range cap(got) {
						if err := sendTo("healthy")(ctx); err != nil {
							t.Errorf("a message to another actor: %v", err)
							break
						}
					}
					close(unblock)
					if time.Sleep(time.Minute); len(got) != cap(got) {
						t.Errorf("the other actor has got %d of %d messages", len(got), cap(got))
					}
					h.wantNoDeadLetters()
				}, "one", "two")
			})
		}
	}
}

// A sender that waits for a stuck actor goes on when its reference leads to another one.
func TestSenderFollowsRelay(t *testing.T) {
	for _, at := range []string{"one", "two"} {
		inHall(t, func(h *hall) {
			v, unblock := h.at("one").Vat, make(chan struct{})
			defer close(unblock)
			limit := actors.Admission{Calls: 10}
			stuck := h.pass(h.updaterAt(at, "stuck", limit, func(context.Context, uint32) error { <-unblock; return nil }), at, "one")
			healthy := h.pass(h.updaterAt(at, "healthy", limit, func(context.Context, uint32) error { return nil }), at, "one")
			x, relay := vat.NewRelay[ticker.Subscriber](v)
			defer x.Release()
			defer relay.End(gameOver)
			relay.Connect(vat.ToClient(v, stuck))
			time.AfterFunc(time.Second, func() {
				relay.Hold().Release()
				relay.Connect(vat.ToClient(v, healthy))
			})
			ctx, cancel := context.WithTimeout(h.Context(), 3*time.Second)
			defer cancel()
			if err := postMany(ctx, x, 100, 1); err != nil {
				t.Errorf("with the actors at %s: %v", at, err)
			}
		}, "one", "two")
	}
}
