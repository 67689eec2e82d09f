package api

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/api/files"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

// These tests are about senders that wait for room in each other's mailboxes.

// updaterAt spawns an actor in a vat. Its mailbox has the limit a.
func (h *hall) updaterAt(at, name string, a actors.Admission, f updater) ticker.Subscriber {
	x, err := vat.Spawn[ticker.Subscriber](h.at(at).Vat, ticker.SubscriberMethods, func() ticker.SubscriberServer { return f },
		vat.Named(name), vat.Admitting(a))
	if err != nil {
		h.Fatal(err)
	}
	return ticker.Subscriber(h.keep(greeting.Greeter(x)))
}

// pass is give for a Subscriber.
func (h *hall) pass(x ticker.Subscriber, from, to string) ticker.Subscriber {
	return ticker.Subscriber(h.give(greeting.Greeter(x), from, to))
}

func (h *hall) wantNoDeadLetters() {
	h.Helper()
	for _, m := range h.members {
		if n := m.DeadLetters(); n > 0 {
			h.Errorf("%s has %d dead letters", m.ID(), n)
		}
	}
}

func post(ctx context.Context, x ticker.Subscriber, n uint32) error {
	return x.Update(vat.OneWay(ctx), n)
}

// postMany sends n messages.
func postMany(ctx context.Context, x ticker.Subscriber, n int, value uint32) (err error) {
	for ; n > 0 && err == nil; n-- {
		err = post(ctx, x, value)
	}
	return err
}

// The values of the messages between a coordinator and its workers.
const (
	beginValue uint32 = iota
	jobValue
	replyValue
)

// TestCoordinatorGetsAllReplies sends many times as many jobs as the mailboxes hold, from one turn of a coordinator.
func TestCoordinatorGetsAllReplies(t *testing.T) {
	longtests.Slow(t)
	const jobs = 500
	small := actors.Admission{Calls: 4}
	type flood = func(context.Context) error
	inTurn := func(ctx context.Context, _ vat.Actor, f flood) error { return f(ctx) }
	for name, tt := range map[string]struct {
		run      func(context.Context, vat.Actor, flood) error
		isPool   bool
		callBack bool // The worker replies with a call.
	}{
		"method": {run: inTurn},
		"timer": {run: func(_ context.Context, self vat.Actor, f flood) error {
			_, err := self.After(time.Millisecond, func(ctx context.Context) { _ = f(ctx) })
			return err
		}},
		"Do": {run: func(_ context.Context, self vat.Actor, f flood) error {
			self.Do(func() { _ = f(self.Context()) })
			return nil
		}},
		"goroutine that the method waits for": {run: func(ctx context.Context, _ vat.Actor, f flood) (err error) {
			var group sync.WaitGroup
			group.Go(func() { err = f(ctx) })
			group.Wait()
			return err
		}},
		"pool":            {run: inTurn, isPool: true},
		"reply by a call": {run: inTurn, callBack: true},
	} {
		for _, at := range []string{"one", "two"} {
			t.Run(name+" at "+at, func(t *testing.T) {
				inHall(t, func(h *hall) {
					var toCoordinator, toWorker ticker.Subscriber
					var replies atomic.Int32
					coordinator := h.updaterAt("one", "coordinator", small, func(ctx context.Context, n uint32) error {
						if n == replyValue {
							replies.Add(1)
							return nil
						}
						self := vat.ActorOf(ctx)
						return tt.run(ctx, self, func(ctx context.Context) error { return postMany(ctx, toWorker, jobs, jobValue) })
					})
					work := updater(func(ctx context.Context, _ uint32) error {
						if time.Sleep(time.Millisecond); tt.callBack {
							return toCoordinator.Update(ctx, replyValue)
						}
						return post(ctx, toCoordinator, replyValue)
					})
					worker := h.updaterAt(at, "worker", small, work)
					if tt.isPool {
						worker, _ = vat.SpawnPool[ticker.Subscriber](h.at(at).Vat, 3, ticker.SubscriberMethods,
							func(context.Context, vat.Actor) (ticker.SubscriberServer, error) { return work, nil }, vat.Admitting(small))
						defer worker.Release()
					}
					toCoordinator, toWorker = h.pass(coordinator, "one", at), h.pass(worker, at, "one")
					_ = post(h.Context(), coordinator, beginValue)
					if time.Sleep(2 * time.Second); replies.Load() != jobs {
						t.Errorf("%d of %d replies have arrived after 2 seconds", replies.Load(), jobs)
					}
					h.wantNoDeadLetters()
				}, "one", "two")
			})
		}
	}
}

// A function of Do waits for a call, whose method floods the function's actor.
func TestCycleThroughCallOfDo(t *testing.T) {
	for _, isStarted := range []bool{false, true} {
		inHall(t, func(h *hall) {
			var toA ticker.Subscriber
			b := h.pass(h.updaterAt("two", "b", actors.Admission{}, func(ctx context.Context, _ uint32) error {
				return postMany(ctx, toA, 100, replyValue)
			}), "two", "one")
			result := make(chan error, 1)
			a := h.updaterAt("one", "a", actors.Admission{Calls: 4}, func(ctx context.Context, n uint32) error {
				self, call := vat.ActorOf(ctx), func(ctx context.Context) error { return b.Update(ctx, jobValue) }
				if n == beginValue && isStarted {
					self.Do(func() { result <- vat.Start(self.Context(), call)() })
				} else if n == beginValue {
					self.Do(func() { result <- call(self.Context()) })
				}
				return nil
			})
			toA = h.pass(a, "one", "two")
			_ = post(h.Context(), a, beginValue)
			if err := <-result; err != nil {
				t.Errorf("with Start %v: %v", isStarted, err)
			}
			time.Sleep(time.Second)
		}, "one", "two")
	}
}

// A cycle's extra room is not for others. Otherwise a program that feeds the coordinator would never be held back.
func TestCycleStillHoldsOthersBack(t *testing.T) {
	longtests.Extra(t)
	longtests.Slow(t)
	for _, at := range []string{"one", "two"} {
		inHall(t, func(h *hall) {
			var toCoordinator, toWorker ticker.Subscriber
			var done atomic.Int32
			limit := actors.Admission{Calls: 100}
			coordinator := h.updaterAt("one", "coordinator", limit, func(ctx context.Context, n uint32) error {
				if n == replyValue {
					done.Add(1)
					return nil
				}
				return post(ctx, toWorker, jobValue)
			})
			worker := h.updaterAt(at, "worker", limit, func(ctx context.Context, _ uint32) error {
				time.Sleep(time.Millisecond)
				return post(ctx, toCoordinator, replyValue)
			})
			toCoordinator, toWorker = h.pass(coordinator, "one", at), h.pass(worker, at, "one")
			ahead := int32(0)
			for sent := range int32(5000) {
				_ = post(h.Context(), coordinator, beginValue)
				ahead = max(ahead, sent-done.Load())
			}
			if time.Sleep(time.Second); ahead > 800 || done.Load() != 5000 {
				t.Errorf("the program was %d jobs ahead of a worker at %s, and %d of 5000 are done", ahead, at, done.Load())
			}
		}, "one", "two")
	}
}

// An actor that keeps its own mailbox full forever still gets the message that stops it.
func TestCycleStarvesNobody(t *testing.T) {
	inHall(t, func(h *hall) {
		var x ticker.Subscriber
		isStopped := false
		x = h.updaterAt("one", "x", actors.Admission{Calls: 1}, func(ctx context.Context, n uint32) error {
			if time.Sleep(time.Millisecond); n == replyValue || isStopped {
				isStopped = true
				return nil
			}
			return post(ctx, x, jobValue)
		})
		_ = post(h.Context(), x, beginValue)
		time.Sleep(time.Second)
		ctx, cancel := context.WithTimeout(h.Context(), time.Second)
		defer cancel()
		if err := post(ctx, x, replyValue); err != nil {
			t.Errorf("the last message: %v", err)
			_ = x.Update(h.Context(), replyValue)
		}
		time.Sleep(time.Second)
	}, "one")
}

// A mailbox that has grown has its own limit again once it has drained.
func TestGrownMailboxShrinks(t *testing.T) {
	inHall(t, func(h *hall) {
		var toA, toB ticker.Subscriber
		stuck, accepted := make(chan struct{}), 0
		defer close(stuck)
		toA = h.updaterAt("one", "a", actors.Admission{}, func(ctx context.Context, n uint32) error {
			switch n {
			case beginValue:
				return postMany(ctx, toB, 100, jobValue)
			case jobValue:
				accepted = fill(ctx, func(ctx context.Context) error { return post(ctx, toB, beginValue) })
			}
			return nil
		})
		toB = h.updaterAt("one", "b", actors.Admission{Calls: 4}, func(ctx context.Context, n uint32) error {
			if n == beginValue {
				<-stuck
				return nil
			}
			return toA.Update(ctx, replyValue)
		})
		if err := toA.Update(h.Context(), beginValue); err != nil {
			t.Error(err)
		}
		time.Sleep(time.Second)
		if err := toA.Update(h.Context(), jobValue); err != nil || accepted != 4 {
			t.Errorf("a mailbox of 4 has taken %d messages after it had grown: %v", accepted, err)
		}
	}, "one")
}

// A cycle that amplifies without end fails soon, with an error that names it and the limit to raise.
func TestCycleFailsAtLimitInBytes(t *testing.T) {
	for at, want := range map[string]string{"one": "Admission.Bytes", "two": "Limits.CallBytes"} {
		inHall(t, func(h *hall) {
			limit := actors.Admission{Calls: 4}
			if at == "one" {
				limit.Bytes = 1 << 16
			}
			for _, name := range []string{"one", "two"} {
				h.start(name, withLimits(vat.Limits{CallBytes: 1 << 18}))
			}
			var toA, toB ticker.Subscriber
			failures := make(chan error, 2)
			flood := func(to *ticker.Subscriber) updater {
				return func(ctx context.Context, n uint32) error {
					if n == beginValue {
						time.Sleep(time.Millisecond)
						failures <- postMany(ctx, *to, 1e6, jobValue)
					}
					return nil
				}
			}
			a, b := h.updaterAt("one", "a", limit, flood(&toB)), h.updaterAt(at, "b", limit, flood(&toA))
			toA, toB = h.pass(a, "one", at), h.pass(b, at, "one")
			began := time.Now()
			_, _ = post(h.Context(), a, beginValue), post(h.Context(), b, beginValue)
			err := <-failures
			h.wantError("the flood", err, exc.Overloaded, want+": raise it")
			if text := fmt.Sprint(err); !strings.Contains(text, "a.update") || !strings.Contains(text, "b.update") || time.Since(began) > time.Second {
				t.Errorf("after %v: %v", time.Since(began), err)
			}
			for _, x := range []struct {
				at string
				ticker.Subscriber
			}{{"one", a}, {at, b}} {
				_ = vat.Stop(h.Context(), h.at(x.at).Vat, x.Subscriber, nil)
			}
			time.Sleep(time.Minute)
		})
	}
}

// Messages that travel one by one outgrow the peer's limits in number. Its calls are not refused meanwhile.
func TestCycleOutgrowsLimitsOfPeer(t *testing.T) {
	inHall(t, func(h *hall) {
		for _, name := range []string{"one", "two"} {
			h.start(name, withLimits(vat.Limits{Calls: 32, Questions: 32, Answers: 32}))
		}
		var toA, toB, bystander ticker.Subscriber
		var replies atomic.Int32
		a := h.updaterAt("one", "a", actors.Admission{}, func(ctx context.Context, n uint32) error {
			if n == replyValue {
				replies.Add(1)
				return nil
			}
			if err := postMany(vat.WithMetadata(ctx, "tenant", "7"), toB, 1000, jobValue); err != nil {
				return err
			}
			return bystander.Update(ctx, 0)
		})
		b := h.updaterAt("two", "b", actors.Admission{}, func(ctx context.Context, _ uint32) error {
			time.Sleep(5 * time.Millisecond)
			return post(ctx, toA, replyValue)
		})
		toA, toB = h.pass(a, "one", "two"), h.pass(b, "two", "one")
		bystander = h.pass(h.updaterAt("two", "c", actors.Admission{}, func(context.Context, uint32) error { return nil }), "two", "one")
		if err := a.Update(h.Context(), beginValue); err != nil {
			t.Error(err)
		}
		if time.Sleep(time.Minute); replies.Load() != 1000 {
			t.Errorf("%d of 1000 replies have arrived", replies.Load())
		}
		h.wantNoDeadLetters()
	})
}

type chunkWriter func(context.Context, []byte) error

func (f chunkWriter) Write(ctx context.Context, chunk []byte) error { return f(ctx, chunk) }

// Jobs and replies are streams, so their senders wait for windows as well as mailboxes.
func TestCycleOfStreams(t *testing.T) {
	for _, at := range []string{"one", "two"} {
		inHall(t, func(h *hall) {
			spawn := func(at string, f chunkWriter) greeting.Greeter {
				x, _ := vat.Spawn[greeting.Greeter](h.at(at).Vat, files.SinkMethods, func() files.SinkServer { return f }, vat.Admitting(actors.Admission{Calls: 16}))
				return h.keep(x)
			}
			var toA, toB files.Sink
			var replies atomic.Int32
			a := spawn("one", func(ctx context.Context, chunk []byte) (err error) {
				if len(chunk) > 0 {
					replies.Add(1)
					return nil
				}
				for i := 0; i < 200 && err == nil; i++ {
					err = toB.Write(ctx, make([]byte, 1<<15))
				}
				return err
			})
			b := spawn(at, func(ctx context.Context, chunk []byte) error { return toA.Write(ctx, chunk) })
			toA, toB = files.Sink(h.give(a, "one", at)), files.Sink(h.give(b, at, "one"))
			_ = postData(files.Sink(a), vat.OneWay(h.Context()), nil)
			if time.Sleep(time.Second); replies.Load() != 200 {
				t.Errorf("%d of 200 replies of %s have arrived", replies.Load(), at)
			}
		}, "one", "two")
	}
}

// The stall rule ends a cycle that can't be seen. It spares senders whose receiver is only slow, however many there are.
func TestStallRule(t *testing.T) {
	longtests.Slow(t)
	for _, at := range []string{"one", "two"} {
		t.Run("unrelated context at "+at, func(t *testing.T) {
			inHall(t, func(h *hall) {
				var toB ticker.Subscriber
				unblock := make(chan struct{})
				defer close(unblock)
				a := h.updaterAt("one", "a", actors.Admission{}, func(context.Context, uint32) error { return postMany(context.Background(), toB, 2000, jobValue) })
				toB = h.pass(h.updaterAt(at, "b", actors.Admission{}, func(context.Context, uint32) error { <-unblock; return nil }), at, "one")
				began := time.Now()
				h.wantError("the sender", a.Update(h.Context(), beginValue), exc.Overloaded, "has taken no one-way message")
				if took := time.Since(began); took < 10*time.Second || took > 13*time.Second {
					t.Errorf("the sender has given up after %v", took)
				}
			}, "one", "two")
		})
		t.Run("two senders at "+at, func(t *testing.T) {
			inHall(t, func(h *hall) {
				slow := h.pass(h.updaterAt(at, "slow", actors.Admission{}, func(context.Context, uint32) error {
					time.Sleep(100 * time.Millisecond)
					return nil
				}), at, "one")
				var waits []func() error
				for _, name := range []string{"a", "b"} {
					x := h.updaterAt("one", name, actors.Admission{}, func(ctx context.Context, _ uint32) error { return postMany(ctx, slow, 1500, jobValue) })
					waits = append(waits, vat.Start(h.Context(), func(ctx context.Context) error { return x.Update(ctx, beginValue) }))
				}
				if i := slices.IndexFunc(waits, func(wait func() error) bool { return wait() != nil }); i >= 0 {
					t.Errorf("sender %d: %v", i, waits[i]())
				}
				time.Sleep(5 * time.Minute)
			}, "one", "two")
		})
	}
}

// A distant receiver gets far more than its limit in a round trip, unless that limit is below the default.
func TestDistanceCostsNoThroughput(t *testing.T) {
	longtests.Slow(t)
	const roundTrip = 50 * time.Millisecond
	for limit, messages := range map[int]int{0: 100_000, 500: 5000} {
		inHall(t, func(h *hall) {
			var ran atomic.Int32
			x := h.pass(h.updaterAt("two", "x", actors.Admission{Calls: limit}, func(context.Context, uint32) error { ran.Add(1); return nil }), "two", "one")
			h.eachLink(func(l *transport.Link) { l.Delay(roundTrip/2, nil) })
			began, ahead := time.Now(), 0
			for sent := range messages {
				_ = post(h.Context(), x, jobValue)
				ahead = max(ahead, sent+1-int(ran.Load()))
			}
			if trips := time.Since(began) / roundTrip; limit == 0 && trips > 10 || limit > 0 && ahead > limit {
				t.Errorf("limit %d: %d messages took %d round trips, with up to %d in flight", limit, messages, trips, ahead)
			}
			h.undelay()
		}, "one", "two")
	}
}
