package api

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/api/files"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
)

// These tests show that a message gets the same limits on every route.

const smallLink, chunkBytes = 1 << 20, 16 << 10

// withSmallLinks runs f with vats whose links and promises hold about 64 chunks, and expects no dead letters.
func withSmallLinks(t *testing.T, f func(h *hall), names ...string) {
	inHall(t, func(h *hall) {
		for _, name := range names {
			h.start(name, withLimits(vat.Limits{CallBytes: smallLink, EmbargoBytes: smallLink}))
		}
		f(h)
		time.Sleep(time.Minute)
		h.wantNoDeadLetters()
	})
}

// sinkAt spawns an actor in the vat at, and returns the reference that the vat from has to it.
func (h *hall) sinkAt(at, from string, f chunkWriter) files.Sink {
	x, err := vat.Spawn[greeting.Greeter](h.at(at).Vat, files.SinkMethods, func() files.SinkServer { return f })
	if err != nil {
		h.Fatal(err)
	}
	return files.Sink(h.give(h.keep(x), at, from))
}

func slowWrite(context.Context, []byte) error {
	time.Sleep(100 * time.Millisecond)
	return nil
}

func postChunk(x files.Sink) func(context.Context) error {
	return func(ctx context.Context) error { return postData(x, vat.OneWay(ctx), make([]byte, chunkBytes)) }
}

// postChunks sends n chunks on each reference, concurrently.
func (h *hall) postChunks(n int, all ...files.Sink) {
	ctx, cancel := context.WithTimeout(h.Context(), time.Hour)
	defer cancel()
	var senders sync.WaitGroup
	for _, x := range all {
		senders.Go(func() {
			for range n {
				if err := postChunk(x)(ctx); err != nil {
					h.Errorf("a send: %v", err)
					return
				}
			}
		})
	}
	senders.Wait()
}

func (h *hall) promiseAt(at string) (files.Sink, capnp.Resolver[files.Sink]) {
	x, resolver := vat.NewPromise[files.Sink](h.at(at).Vat)
	return files.Sink(h.keep(greeting.Greeter(x))), resolver
}

func (h *hall) relayAt(at string) (files.Sink, *vat.Relay) {
	x, relay := vat.NewRelay[files.Sink](h.at(at).Vat)
	h.Cleanup(func() { relay.End(gameOver) })
	return files.Sink(h.keep(greeting.Greeter(x))), relay
}

// Many promises resolve at once to a peer whose link is busy already.
func TestPromisesDontOverrunPeer(t *testing.T) {
	withSmallLinks(t, func(h *hall) {
		all := []files.Sink{h.sinkAt("two", "one", slowWrite)}
		for range 20 {
			promise, resolver := h.promiseAt("one")
			sink := h.sinkAt("two", "one", slowWrite)
			all = append(all, promise)
			time.AfterFunc(time.Second, func() { resolver.Fulfill(sink) })
		}
		h.postChunks(50, all...)
	}, "one", "two")
}

// Idle references move from local actors to a peer, so the first message on each finds a route that is out of date.
func TestMovedRelaysDontOverrunPeer(t *testing.T) {
	withSmallLinks(t, func(h *hall) {
		v := h.at("one").Vat
		var all []files.Sink
		for range 100 {
			x, relay := h.relayAt("one")
			relay.Connect(vat.ToClient(v, h.sinkAt("one", "one", slowWrite)))
			h.postChunks(1, x)
			relay.Hold().Release()
			relay.Connect(vat.ToClient(v, h.sinkAt("two", "one", slowWrite)))
			all = append(all, x)
		}
		h.postChunks(2, all...)
	}, "one", "two")
}

// Idle references move from one peer to another, whose link other references fill at the same time.
func TestRelaysMovedBetweenPeersDontOverrunPeer(t *testing.T) {
	withSmallLinks(t, func(h *hall) {
		v := h.at("one").Vat
		var all []files.Sink
		for range 100 {
			x, relay := h.relayAt("one")
			relay.Connect(vat.ToClient(v, h.sinkAt("three", "one", slowWrite)))
			h.postChunks(1, x)
			relay.Hold().Release()
			relay.Connect(vat.ToClient(v, h.sinkAt("two", "one", slowWrite)))
			all = append(all, x, h.sinkAt("two", "one", slowWrite))
		}
		time.Sleep(time.Minute)
		h.postChunks(2, all...)
	}, "one", "two", "three")
}

// Several vats send through another one, which first holds their messages, and then forwards them over one link.
func TestSendersDontOverrunForwarder(t *testing.T) {
	withSmallLinks(t, func(h *hall) {
		x, relay := h.relayAt("forwarder")
		sink := h.sinkAt("host", "forwarder", slowWrite)
		var all []files.Sink
		for _, name := range []string{"a", "b", "c"} {
			all = append(all, files.Sink(h.give(greeting.Greeter(x), "forwarder", name)))
		}
		time.AfterFunc(time.Second, func() { relay.Connect(vat.ToClient(h.at("forwarder").Vat, sink)) })
		h.postChunks(100, append(all, x)...)
	}, "forwarder", "host", "a", "b", "c")
}

// A promise that is full leaves room for other promises, and for receivers at a peer.
func TestFullPromiseHoldsUpNobody(t *testing.T) {
	withSmallLinks(t, func(h *hall) {
		sink := h.sinkAt("two", "one", slowWrite)
		full, first := h.promiseAt("one")
		defer first.Fulfill(sink)
		fill(h.Context(), postChunk(full))
		other, second := h.promiseAt("one")
		h.postChunks(1, other)
		second.Fulfill(sink)
		h.postChunks(100, other)
	}, "one", "two")
}

func withInterceptor(f vat.ClientInterceptor) func(*vat.Config, *transport.Config) {
	return func(cfg *vat.Config, _ *transport.Config) { cfg.ClientInterceptors = []vat.ClientInterceptor{f} }
}

func callNext(ctx context.Context, _ vat.ClientCall, next func(context.Context) error) error {
	return next(ctx)
}

func TestLimitIsSameOnEveryRoute(t *testing.T) {
	longtests.Slow(t)
	for size, want := range map[int]int{200: 1024, 1 << 20: 32} {
		for _, route := range []string{"direct", "interceptor", "promise", "relay without a host"} {
			inHall(t, func(h *hall) {
				v, unblock := h.at("one").Vat, make(chan struct{})
				defer time.Sleep(time.Minute)
				defer close(unblock)
				x := h.sinkAt("two", "one", func(context.Context, []byte) error { <-unblock; return nil })
				switch route {
				case "interceptor":
					x = vat.Intercept(v, x, callNext)
					defer x.Release()
				case "promise":
					promise, resolver := h.promiseAt("one")
					defer resolver.Reject(gameOver)
					x = promise
				case "relay without a host":
					x, _ = h.relayAt("one")
				}
				chunk := make([]byte, size)
				if n := fill(h.Context(), func(ctx context.Context) error { return postData(x, vat.OneWay(ctx), chunk) }); n != want {
					t.Errorf("%s: %d messages of %d bytes were accepted, want %d", route, n, size, want)
				}
			}, "one", "two")
		}
	}
}

func TestCycleWithInterceptors(t *testing.T) {
	const jobs = 100
	for _, isOneWay := range []bool{true, false} {
		inHall(t, func(h *hall) {
			h.start("one", withInterceptor(callNext))
			h.start("two", withInterceptor(callNext))
			send := func(ctx context.Context, to files.Sink) error {
				if isOneWay {
					return postData(to, vat.OneWay(ctx), make([]byte, chunkBytes))
				}
				return to.Write(ctx, make([]byte, chunkBytes))
			}
			var worker files.Sink
			var replies atomic.Int32
			coordinator := h.sinkAt("one", "two", func(ctx context.Context, chunk []byte) (err error) {
				if len(chunk) > 0 {
					replies.Add(1)
					return nil
				}
				for i := 0; i < jobs && err == nil; i++ {
					err = send(ctx, worker)
				}
				return err
			})
			worker = h.sinkAt("two", "one", func(ctx context.Context, _ []byte) error { return send(ctx, coordinator) })
			_ = postData(coordinator, vat.OneWay(h.Context()), nil)
			time.Sleep(time.Second)
			if replies.Load() != jobs {
				t.Errorf("with one-way messages %v: %d of %d replies have arrived", isOneWay, replies.Load(), jobs)
			}
		})
	}
}

// A streamProbe implements only the streaming method of capnpc-go's code.
type streamProbe struct {
	testapi.Probe_Server
	write func(context.Context) error
}

func (p streamProbe) Write(ctx context.Context, _ testapi.Probe_write) error { return p.write(ctx) }

// A method streams with capnpc-go's code to a worker that answers each item with a message. The worker's host
// would refuse items beyond its limit, so only the coordinator's mailbox may grow.
func TestCycleThroughCapnpcStream(t *testing.T) {
	const items = 100
	inHall(t, func(h *hall) {
		var worker testapi.Probe
		var replies atomic.Int32
		coordinator := h.pass(h.updaterAt("one", "coordinator", actors.Admission{Calls: 4}, func(ctx context.Context, n uint32) (err error) {
			if n == replyValue {
				replies.Add(1)
				return nil
			}
			for i := 0; i < items && err == nil; i++ {
				err = write(ctx, worker, 1)
			}
			return err
		}), "one", "two")
		own, _ := vat.Spawn[greeting.Greeter](h.at("two").Vat, testapi.Probe_Methods, func() testapi.Probe_Server {
			return streamProbe{write: func(ctx context.Context) error { return post(ctx, coordinator, replyValue) }}
		}, vat.Admitting(actors.Admission{Calls: 4}))
		worker = testapi.Probe(vat.ToClient(h.at("one").Vat, h.give(h.keep(own), "two", "one")))
		defer worker.Release()
		_ = post(h.Context(), coordinator, beginValue)
		time.Sleep(time.Second)
		if replies.Load() != items {
			t.Errorf("%d of %d replies have arrived", replies.Load(), items)
		}
	}, "one", "two")
}

// runRing makes each actor of a ring overfill the next one's mailbox. The actors are spread over vats.
func (h *hall) runRing(size int, vats ...string) {
	const limit, messages = 4, 7
	next := make([]ticker.Subscriber, size)
	var ran atomic.Int32
	at := func(i int) string { return vats[i%len(vats)] }
	for i := range size {
		x := h.updaterAt(at(i), fmt.Sprint("cell", i), actors.Admission{Calls: limit}, func(ctx context.Context, n uint32) error {
			time.Sleep(time.Second)
			if n == beginValue {
				return postMany(ctx, next[i], messages, jobValue)
			}
			ran.Add(1)
			return nil
		})
		previous := (i + size - 1) % size
		next[previous] = h.pass(x, at(i), at(previous))
	}
	for _, x := range next {
		_ = post(h.Context(), x, beginValue)
	}
	time.Sleep((messages + 3) * time.Second)
	if int(ran.Load()) != size*messages {
		h.Errorf("%d of %d messages have run", ran.Load(), size*messages)
	}
	time.Sleep(time.Minute)
	h.wantNoDeadLetters()
}

// A long ring of slow actors goes on at once. If it unwound one actor at a time, the last senders would stall.
func TestLongRingOfSenders(t *testing.T) {
	longtests.Slow(t)
	longtests.Extra(t)
	inHall(t, func(h *hall) { h.runRing(1500, "one") }, "one")
}

// Each step of a probe is a call here, because neighbors are in different vats.
func TestRingSharesItsSearch(t *testing.T) {
	longtests.Slow(t)
	const size = 200
	inHall(t, func(h *hall) {
		h.runRing(size, "one", "two")
		s := h.at("one").Sessions()[0]
		if calls := (s.Sent + s.Received) / size; calls > size/2 {
			t.Errorf("a ring of %d actors has made %d calls for each", size, calls)
		}
	}, "one", "two")
}
