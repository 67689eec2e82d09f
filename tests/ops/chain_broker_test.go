package ops

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/gateapi"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
)

// A forwardingTenant returns the bucket of another tenant without waiting for it.
type forwardingTenant struct{ next gateapi.Tenant }

func (f forwardingTenant) Bucket(ctx context.Context) (gateapi.Bucket, error) {
	return vat.Give(ctx, f.next.Bucket(ctx)), nil
}

// forEachBroker runs f for each kind of login at the node "broker", and each kind of caller. The buckets are at "store". connect
// returns a new caller's gate, which has never talked to the store.
func forEachBroker(t *testing.T, run program, f func(t *testing.T, login, storeID string, connect func() gateapi.Gate)) {
	for i, login := range []string{"stored", "found", "forwarding", "narrowed stored", "narrowed forwarding"} {
		for j, caller := range []string{"member", "client", "intercepted"} {
			t.Run(login+"/"+caller, func(t *testing.T) {
				if i%3 != j { // The quick tests still have each login and each caller.
					longtests.Extra(t)
				}
				nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
					broker, store := sim.Start("broker"), sim.Start("store")
					check(t, vatwork.Publish(t.Context(), store, "tenant", gateapi.NewTenant(chainStep{run: run})))
					tenant := lookup[gateapi.Tenant](t, broker, "tenant")
					if login == "found" {
						tenant = vatwork.Find[gateapi.Tenant](broker, "tenant")
					}
					if strings.HasSuffix(login, "forwarding") {
						tenant = gateapi.NewTenant(forwardingTenant{tenant})
					}
					if strings.HasPrefix(login, "narrowed") {
						var err error
						tenant, _, err = vat.Narrow(t.Context(), broker.Vat(), tenant)
						check(t, err)
					}
					check(t, vatwork.Publish(t.Context(), broker, "gate", gateapi.NewGate(chainStep{run, tenant})))
					callers, leave := 0, func() error { return nil }
					f(t, login, store.Vat().ID().Short(), func() gateapi.Gate {
						check(t, leave())
						callers++
						name := fmt.Sprint("caller", callers)
						if caller == "member" {
							node := sim.Start(name)
							leave = node.Close
							return lookup[gateapi.Gate](t, node, "gate")
						}
						client := sim.Dial(name, func(c *vatwork.ClientConfig) {
							if caller == "intercepted" {
								c.ClientInterceptors = []vat.ClientInterceptor{passOn}
							}
						})
						leave = client.Close
						return vatwork.Find[gateapi.Gate](client, "gate")
					})
				})
			})
		}
	}
}

// The first chain of a caller goes through the broker, and later ones take the short handoff. A step that returns a promise has failed
// if that is rejected, and hangs while that is pending.
func TestChainThroughBrokerNamesStep(t *testing.T) {
	const errRefused = vat.ErrorCode("refused")
	type trouble struct {
		method string
		hangs  bool
	}
	var now atomic.Pointer[trouble]
	run := func(ctx context.Context, method string) error {
		switch x := now.Load(); {
		case x.method != method:
			return nil
		case x.hangs:
			<-ctx.Done()
			return ctx.Err()
		}
		return errRefused
	}
	forEachBroker(t, run, func(t *testing.T, login, storeID string, connect func() gateapi.Gate) {
		for _, step := range chainSteps {
			if step.method == "bucket" && !strings.HasSuffix(login, "stored") { // A reference from Find is an object of the broker.
				step.host = "broker"
			}
			for _, end := range []string{"call", "resolve"} {
				if step.method == "count" && end != "call" {
					continue
				}
				for _, hangs := range []bool{false, true} {
					gate := connect()
					for attempt := range 4 {
						now.Store(&trouble{step.method, hangs})
						ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
						err := chainEnds[end](ctx, gate.Login(ctx).Bucket(ctx))
						cancel()
						want, cause := stepName("", step.name, step.host)+": refused", error(errRefused)
						if hangs {
							want, cause = stepName("", step.name, step.host)+": call timed out", context.DeadlineExceeded
						}
						got := fmt.Sprint(err)
						if attempt == 0 { // A client learns the store's name from the handshake.
							got = strings.Replace(got, storeID, "store", 1)
						}
						if !strings.HasPrefix(got, want) || !errors.Is(err, cause) {
							t.Errorf("%s, attempt %d: got %v, want %s", end, attempt, err, want)
						}
						if attempt > 0 { // A chain that succeeds makes the connections.
							now.Store(new(trouble))
							check(t, chainEnds["call"](t.Context(), gate.Login(t.Context()).Bucket(t.Context())))
						}
						time.Sleep(time.Second)
					}
				}
			}
		}
	})
}

// A client learns which step has panicked, but not the value.
func TestChainErrorWithholdsDetails(t *testing.T) {
	run := func(_ context.Context, method string) error {
		if method == "bucket" {
			panic("secret")
		}
		return nil
	}
	forEachBroker(t, run, func(t *testing.T, _, _ string, connect func() gateapi.Gate) {
		gate, isMember := connect(), strings.Contains(t.Name(), "/member")
		for range 3 {
			for end, finish := range chainEnds {
				got := fmt.Sprint(finish(t.Context(), gate.Login(t.Context()).Bucket(t.Context())))
				if !strings.HasPrefix(got, "gate.capnp:Tenant.bucket at ") || strings.Contains(got, "secret") != isMember {
					t.Errorf("%s: got %s", end, got)
				}
				time.Sleep(time.Second)
			}
		}
	})
}

// A method that returns an error which its own call has inherited has failed itself, although its object came as a promise.
func TestChainErrorNamesMethodThatPassesErrorOn(t *testing.T) {
	var gate gateapi.Gate
	run := func(ctx context.Context, method string) error {
		switch {
		case method == "count":
			inner := vat.WithMetadata(ctx, "refuse", "yes")
			return gate.Login(inner).Bucket(inner).Touch(inner)
		case method == "login" && vat.Metadata(ctx)["refuse"] != "":
			return errors.New("refused")
		}
		return nil
	}
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		ctx, broker, store := t.Context(), sim.Start("broker"), sim.Start("store")
		check(t, vatwork.Publish(ctx, store, "tenant", gateapi.NewTenant(chainStep{run: run})))
		tenant := gateapi.NewTenant(forwardingTenant{lookup[gateapi.Tenant](t, broker, "tenant")})
		check(t, vatwork.Publish(ctx, broker, "gate", gateapi.NewGate(chainStep{run, tenant})))
		gate = lookup[gateapi.Gate](t, store, "gate")
		_, err := lookup[gateapi.Gate](t, sim.Start("caller"), "gate").Login(ctx).Bucket(ctx).Count(ctx)
		if want := "gate.capnp:Bucket.count at store: refused"; fmt.Sprint(err) != want {
			t.Errorf("got %v, want %s", err, want)
		}
	})
}
