package api

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/std/capnp/rpc"

	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
	"github.com/vatwork/vatwork/vat/ref"
)

// A script is the method of a Greeter.
type script func(ctx context.Context, name string) (string, error)

func (s script) Greet(ctx context.Context, name string) (string, error) { return s(ctx, name) }

// A hall has vats whose objects can be reached from any of them.
type hall struct {
	*world
	mu   sync.Mutex
	refs []greeting.Greeter
}

func inHall(t *testing.T, f func(h *hall), names ...string) {
	t.Helper()
	inWorld(t, func(w *world) {
		h := &hall{world: w}
		defer func() {
			for _, r := range h.refs {
				r.Release()
			}
		}()
		f(h)
	}, names...)
}

func (h *hall) keep(g greeting.Greeter) greeting.Greeter {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.refs = append(h.refs, g)
	return g
}

// spawn returns a new actor in a vat.
func (h *hall) spawn(at, name string, s script) greeting.Greeter {
	g, err := vat.Spawn[greeting.Greeter](h.at(at).Vat, greeting.GreeterMethods, func() greeting.GreeterServer { return s }, vat.Named(name))
	if err != nil {
		h.Fatal(err)
	}
	return h.keep(g)
}

// give returns the reference that the vat to gets for g, an object of the vat from.
func (h *hall) give(g greeting.Greeter, from, to string) greeting.Greeter {
	if from == to {
		return g
	}
	host := h.at(from)
	host.object.keep(testapi.Probe(vat.ToClient(host.Vat, g)))
	kept, release := h.at(to).reach(from).Kept(h.Context(), nil)
	defer release()
	results, err := kept.Struct()
	if err != nil {
		h.Fatal(err)
	}
	return h.keep(vat.FromClient[greeting.Greeter](h.at(to).Vat, capnp.Client(results.Probe().AddRef())))
}

func (h *hall) eachLink(f func(*transport.Link)) {
	for _, from := range h.members {
		for _, to := range h.members {
			if from != to {
				f(h.memory.Link(from.ID(), to.ID()))
			}
		}
	}
}

// undelay ends the delays of all links, and lets the messages on them arrive.
func (h *hall) undelay() {
	h.eachLink(func(l *transport.Link) { l.Delay(0, nil) })
	time.Sleep(time.Second)
}

func greetErr(ctx context.Context, g greeting.Greeter, name string) error {
	_, err := g.Greet(ctx, name)
	return err
}

// TestDeadlockOfTwoCallers lets two independent calls take the turns of two actors, which then call each other. Exactly
// one of the inner calls fails, in time, and names the cycle.
func TestDeadlockOfTwoCallers(t *testing.T) {
	for _, second := range []string{"one", "two"} {
		t.Run("b in "+second, func(t *testing.T) {
			inHall(t, func(h *hall) {
				var a, b, toA, toB greeting.Greeter
				transfer := func(other *greeting.Greeter) script {
					return func(ctx context.Context, name string) (string, error) {
						if name == "deposit" {
							return "", nil
						}
						time.Sleep(time.Millisecond)
						return other.Greet(ctx, "deposit")
					}
				}
				a, b = h.spawn("one", "a", transfer(&toB)), h.spawn(second, "b", transfer(&toA))
				toA, toB = h.give(a, "one", second), h.give(b, second, "one")
				if second != "one" { // so that the probes of both actors are under way at the same time
					h.link("one", second).Delay(50*time.Millisecond, nil)
					h.link(second, "one").Delay(50*time.Millisecond, nil)
				}
				began, errs := time.Now(), make(chan error, 2)
				go func() { errs <- greetErr(h.Context(), a, "transfer") }()
				go func() { errs <- greetErr(h.Context(), b, "transfer") }()
				first, last := receive(h.world, "answer", errs), receive(h.world, "answer", errs)
				err := errors.Join(first, last)
				if first != nil && last != nil || !errors.Is(err, vat.Deadlock) || time.Since(began) > 2*time.Second {
					h.Fatalf("after %v, the calls end with %v and %v; want one deadlock", time.Since(began), first, last)
				}
				ab := fmt.Sprintf("deadlock: a.greet (node one) -> b.greet (node %s) -> a", second)
				ba := fmt.Sprintf("deadlock: b.greet (node %s) -> a.greet (node one) -> b", second)
				if !strings.HasSuffix(err.Error(), ab) && !strings.HasSuffix(err.Error(), ba) {
					h.Errorf("the error is %q, want %q or %q", err, ab, ba)
				}
				h.undelay()
			}, "one", "two")
		})
	}
}

// TestDeadlockWithItself has a method that calls its own object in several ways. It is a deadlock only if the method
// waits for the call while it has the turn.
func TestDeadlockWithItself(t *testing.T) {
	type call = func(context.Context) error
	const slow = 10 * time.Second
	for _, tt := range []struct {
		name       string
		isDeadlock bool
		method     func(ctx context.Context, self call) error
	}{
		{"call", true, func(ctx context.Context, self call) error { return self(ctx) }},
		{"call after slow work", true, func(ctx context.Context, self call) error { time.Sleep(slow); return self(ctx) }},
		{"call with a timeout", true, func(ctx context.Context, self call) error {
			ctx, cancel := context.WithTimeout(vat.WithMetadata(ctx, "key", "value"), slow)
			defer cancel()
			return self(ctx)
		}},
		{"20 calls of Start", true, func(ctx context.Context, self call) error {
			began, waits := time.Now(), make([]func() error, 20)
			for i := range waits {
				waits[i] = vat.Start(ctx, self)
			}
			var errs []error
			for _, wait := range waits {
				errs = append(errs, wait())
			}
			if time.Since(began) > 2*time.Second {
				return errors.New("too late")
			}
			return errs[0]
		}},
		{"call without cancellation", true, func(ctx context.Context, self call) error { return self(context.WithoutCancel(ctx)) }},
		{"goroutine, slow work and Go", false, func(ctx context.Context, self call) error {
			done := make(chan error)
			go func() { done <- self(ctx) }()
			time.Sleep(slow)
			vat.Go(ctx)
			return <-done
		}},
		{"Start", true, func(ctx context.Context, self call) error { return vat.Start(ctx, self)() }},
		{"Go", false, func(ctx context.Context, self call) error { vat.Go(ctx); return self(ctx) }},
		{"Start, slow work and Go", false, func(ctx context.Context, self call) error {
			wait := vat.Start(ctx, self)
			time.Sleep(slow)
			vat.Go(ctx)
			return wait()
		}},
		{"background work", false, func(ctx context.Context, self call) error {
			detached, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Hour)
			defer cancel()
			done := make(chan error)
			go func() { done <- self(detached) }()
			time.Sleep(slow)
			vat.Go(ctx)
			return <-done
		}},
		{"background work with a context type of the program", false, func(ctx context.Context, self call) error {
			detached, cancel := context.WithTimeout(uncanceled{ctx}, time.Hour)
			defer cancel()
			done := make(chan error)
			go func() { done <- self(detached) }()
			time.Sleep(slow)
			vat.Go(ctx)
			return <-done
		}},
	} {
		for _, kind := range []string{"plain", "actor", "narrowed", "relay", "intercepted"} {
			t.Run(tt.name+", "+kind, func(t *testing.T) {
				inHall(t, func(h *hall) {
					var self greeting.Greeter
					self = h.objectOfKind(kind, func(ctx context.Context, name string) (string, error) {
						if name == "inner" {
							return "", nil
						}
						return "", tt.method(ctx, func(ctx context.Context) error { return greetErr(ctx, self, "inner") })
					})
					ctx, cancel := context.WithTimeout(h.Context(), time.Minute)
					defer cancel()
					err := greetErr(ctx, self, "outer")
					if errors.Is(err, vat.Deadlock) != tt.isDeadlock || !tt.isDeadlock && err != nil {
						h.Errorf("the call ends with %v; want a deadlock: %v", err, tt.isDeadlock)
					}
					if err := greetErr(ctx, self, "inner"); err != nil {
						h.Errorf("the next call fails with %v", err)
					}
				})
			})
		}
	}
}

// uncanceled is what programs wrote before context.WithoutCancel existed.
type uncanceled struct{ context.Context }

func (uncanceled) Deadline() (deadline time.Time, ok bool) { return deadline, false }
func (uncanceled) Done() <-chan struct{}                   { return nil }
func (uncanceled) Err() error                              { return nil }

// objectOfKind starts a vat, and returns a reference to a new object there.
func (h *hall) objectOfKind(kind string, s script) greeting.Greeter {
	v := h.start("one", func(cfg *vat.Config, _ *transport.Config) {
		if kind == "intercepted" {
			cfg.ClientInterceptors = []vat.ClientInterceptor{
				func(ctx context.Context, _ vat.ClientCall, next func(context.Context) error) error {
					return next(ctx)
				},
			}
		}
	}).Vat
	if kind == "plain" {
		return h.keep(vat.FromClient[greeting.Greeter](v, vat.ToClient(v, h.keep(greeting.NewGreeter(s)))))
	}
	g := h.spawn("one", "self", s)
	switch kind {
	case "narrowed":
		narrowed, _, err := vat.Narrow(h.Context(), v, g)
		if err != nil {
			h.Fatal(err)
		}
		return h.keep(narrowed)
	case "relay":
		front, relay := vat.NewRelay[greeting.Greeter](v)
		relay.Connect(vat.ToClient(v, g))
		return h.keep(front)
	}
	return g
}

// TestDeadlockThroughOthers has a cycle that leads through a second vat, whose method doesn't hold a turn: it has
// ended in a tail call, has called Go, or has yet to return the reference on which the waiting call is pipelined.
func TestDeadlockThroughOthers(t *testing.T) {
	for _, how := range []string{"tail call", "Go", "pipelining"} {
		t.Run(how, func(t *testing.T) {
			inHall(t, func(h *hall) {
				var toA, toB greeting.Greeter
				a := h.spawn("one", "a", func(ctx context.Context, name string) (string, error) {
					if how != "pipelining" {
						return toB.Greet(ctx, name)
					}
					first := ref.Begin(ctx, toB.Ref, &capnp.Method{InterfaceID: greeting.GreeterMethods(nil, nil)[0].InterfaceID}, capnp.ObjectSize{}, 0)
					later := greeting.Greeter{Ref: first.Ref(1)}
					first.Send()
					defer later.Release()
					return later.Greet(ctx, name)
				})
				b := h.spawn("two", "b", func(ctx context.Context, name string) (string, error) {
					if how == "tail call" {
						return toA.Greet(vat.Tail(ctx), name)
					}
					vat.Go(ctx)
					return toA.Greet(ctx, name)
				})
				toA, toB = h.give(a, "one", "two"), h.give(b, "two", "one")
				ctx, cancel := context.WithTimeout(h.Context(), 2*time.Second)
				defer cancel()
				if err := greetErr(ctx, a, ""); !errors.Is(err, vat.Deadlock) {
					h.Errorf("the call ends with %v, want a deadlock", err)
				}
			}, "one", "two")
		})
	}
}

// TestNoPhantomDeadlock has two waits that would form a cycle, but the first ends before the second arrives. A probe on
// slow links sees both, one after the other.
func TestNoPhantomDeadlock(t *testing.T) {
	for range 8 { // The probe gets through only if its object has the higher rank.
		inHall(t, func(h *hall) {
			var toA, toB greeting.Greeter
			impatient, giveUp := context.WithCancel(h.Context())
			a := h.spawn("one", "a", func(ctx context.Context, name string) (string, error) {
				if name == "outer" {
					ctx, cancel := context.WithCancel(ctx)
					context.AfterFunc(impatient, cancel)
					_ = greetErr(ctx, toB, "inner")
					time.Sleep(5 * time.Second)
				}
				return "", nil
			})
			b := h.spawn("two", "b", func(ctx context.Context, name string) (string, error) {
				if name == "outer" {
					return toA.Greet(ctx, "inner")
				}
				return "", nil
			})
			toA, toB = h.give(a, "one", "two"), h.give(b, "two", "one")
			h.link("two", "one").Hold()
			results := []<-chan error{
				greetLater(h.Context(), b, "outer"), greetLater(h.Context(), a, "outer"), greetLater(h.Context(), a, "inner"),
			}
			time.Sleep(700 * time.Millisecond)
			giveUp()
			synctest.Wait()
			h.link("two", "one").Free()
			for _, result := range results {
				if err := receive(h.world, "answer", result); err != nil {
					h.Errorf("a call fails with %v", err)
				}
			}
		}, "one", "two")
	}
}

// TestBorrowedContextIsNoDeadlock lets b call a with the context of a's running method. That method doesn't wait for the
// call, although another method does.
func TestBorrowedContextIsNoDeadlock(t *testing.T) {
	inHall(t, func(h *hall) {
		lent := make(chan context.Context)
		a := h.spawn("one", "a", func(ctx context.Context, name string) (string, error) {
			if name == "outer" {
				lent <- context.WithoutCancel(ctx)
				time.Sleep(5 * time.Second)
			}
			return "", nil
		})
		b := h.spawn("one", "b", func(context.Context, string) (string, error) { return a.Greet(<-lent, "inner") })
		for _, result := range []<-chan error{greetLater(h.Context(), b, "outer"), greetLater(h.Context(), a, "outer")} {
			if err := receive(h.world, "answer", result); err != nil {
				h.Errorf("a call fails with %v", err)
			}
		}
	}, "one")
}

// members is a directory that knows only some vats as members of its cluster.
type members struct {
	*transport.Memory
	names []string
}

func (m members) NameOf(id transport.VatID) string {
	if name := strings.TrimPrefix(string(id), "plain:"); slices.Contains(m.names, name) {
		return name
	}
	return ""
}

// TestDeadlockWithOutsider has a cycle through a vat that is no member. It is broken, and the outsider sees no name of an
// actor in any message. If the outsider lacks the feature, it gets no probe, and the calls end with their deadline.
func TestDeadlockWithOutsider(t *testing.T) {
	for run := range 9 { // The ranks are random, so either side may break the cycle.
		isOld := run == 0
		inHall(t, func(h *hall) {
			h.start("node", func(cfg *vat.Config, _ *transport.Config) { cfg.Directory = members{h.memory, []string{"node"}} })
			var probes atomic.Int32
			h.start("guest", func(cfg *vat.Config, network *transport.Config) {
				if isOld {
					network.Features = transport.AllFeatures &^ (1 << vatnet.Feature_deadlockProbes)
				}
				cfg.Tap = func(e vat.TapEvent) {
					if frame, _ := e.Message.Message().Marshal(); bytes.Contains(frame, []byte("secret")) {
						h.Errorf("the outsider gets %q", frame)
					}
					if e.Message.Which() == rpc.Message_Which_call {
						if call, _ := e.Message.Call(); call.InterfaceId() == vatnet.Deadlocks_TypeID {
							probes.Add(1)
						}
					}
				}
			})
			var toSecret, toGuest greeting.Greeter
			callOther := func(other *greeting.Greeter) script {
				return func(ctx context.Context, name string) (string, error) {
					if time.Sleep(time.Millisecond); name == "inner" {
						return "", nil
					}
					return other.Greet(ctx, "inner")
				}
			}
			secret, guest := h.spawn("node", "secret", callOther(&toGuest)), h.spawn("guest", "app", callOther(&toSecret))
			toSecret, toGuest = h.give(secret, "node", "guest"), h.give(guest, "guest", "node")
			ctx, cancel := context.WithTimeout(h.Context(), time.Minute)
			defer cancel()
			timeout := time.AfterFunc(10*time.Second, cancel)
			defer timeout.Stop()
			other := vat.Start(ctx, func(ctx context.Context) error { return greetErr(ctx, guest, "outer") })
			err := errors.Join(greetErr(ctx, toSecret, "outer"), other())
			if errors.Is(err, vat.Deadlock) == isOld || (probes.Load() == 0) != isOld {
				h.Errorf("old: %v; the calls end with %v after %d probes", isOld, err, probes.Load())
			}
		})
	}
}
