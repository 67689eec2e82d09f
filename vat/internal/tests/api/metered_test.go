package api

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/vatwork/vatwork/examples/api/files"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/internal/core/capability/meter"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/engine"
)

// metered runs f with the vats alice and bob, which report to one Meter, as nodes do.
func metered(t *testing.T, cfg meter.Config, f func(h *hall, m *meter.Meter), hooks ...vat.CallHook) {
	t.Helper()
	inHall(t, func(h *hall) {
		cfg.Counts = true
		m, err := meter.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"alice", "bob"} {
			h.start(name, func(c *vat.Config, _ *transport.Config) { meter.Install(c, m); c.CallHooks = hooks })
		}
		f(h, m)
		time.Sleep(time.Minute)
	})
}

// wantCounts checks the calls of a method on one side, by error type.
func (h *hall) wantCounts(m *meter.Meter, side meter.Side, method string, want map[string]uint64) (seconds float64) {
	h.Helper()
	synctest.Wait()
	got := map[string]uint64{}
	for _, p := range m.Points(side) {
		if p.Method == method {
			got[p.ErrorType], seconds = p.Count, seconds+p.Sum
		}
	}
	if !maps.Equal(got, want) {
		h.Errorf("%s of %s = %v, want %v", meter.Instruments[side].Name, method, got, want)
	}
	return seconds
}

// Each call and each message counts once on each side, with its own outcome and duration, however it has traveled.
func TestMeterCountsEveryOperation(t *testing.T) {
	longtests.Slow(t)
	work := updater(func(_ context.Context, n uint32) error {
		if time.Sleep(time.Millisecond); n%10 == 7 {
			return gameOver
		}
		return nil
	})
	receivers := map[string]func(tr *troupe) ticker.Subscriber{
		"plain": func(tr *troupe) ticker.Subscriber {
			x := ticker.NewSubscriber(work)
			vat.ToClient(tr.vat, x).Release() // Now it belongs to the vat.
			return x
		},
		"actor": func(tr *troupe) ticker.Subscriber { return spawnUpdater(tr, 1024, work) },
		"pool":  func(tr *troupe) ticker.Subscriber { return spawnWorkers(tr, 3, nil, work) },
	}
	for kind, newReceiver := range receivers {
		for _, from := range []string{"alice", "bob"} {
			t.Run(kind+" from "+from, func(t *testing.T) {
				metered(t, meter.Config{}, func(h *hall, m *meter.Meter) {
					x := ticker.Subscriber(h.give(h.keep(greeting.Greeter(newReceiver(h.troupe("alice")))), "alice", from))
					for n := range uint32(3000) {
						if err := x.Update(vat.OneWay(h.Context()), n); err != nil {
							t.Fatal(err)
						}
					}
					for n := range uint32(10) {
						_ = x.Update(h.Context(), n)
					}
					time.Sleep(time.Second)
					want := map[string]uint64{"": 2709, "failed": 301}
					sent := h.wantCounts(m, meter.Client, "ticker.capnp:Subscriber.update", want)
					served := h.wantCounts(m, meter.Server, "ticker.capnp:Subscriber.update", want)
					if fmt.Sprintf("%.3f", served) != "3.010" || sent < 100*served {
						t.Errorf("methods took %vs, and their callers %vs, want 3.010 and the time in the queue, too", served, sent)
					}
				})
			})
		}
	}
}

// Messages that wait together keep their own metadata, and a hook learns the outcome of each.
func TestMessagesKeepMetadataAndOutcomes(t *testing.T) {
	type numberKey struct{}
	for _, from := range []string{"alice", "bob"} {
		var outcomes sync.Map
		hook := func(ctx context.Context, _ vat.ClientCall) (context.Context, func(error)) {
			n, isMessage := ctx.Value(numberKey{}).(uint32)
			if !isMessage {
				return ctx, nil
			}
			return vat.WithMetadata(ctx, "hundreds", fmt.Sprint(n/100)), func(err error) {
				if _, isTwice := outcomes.Swap(n, err != nil); isTwice {
					t.Errorf("message %d has ended twice", n)
				}
			}
		}
		metered(t, meter.Config{}, func(h *hall, _ *meter.Meter) {
			own := spawnUpdater(h.troupe("alice"), 1024, func(ctx context.Context, n uint32) error {
				if got := vat.Metadata(ctx)["hundreds"]; got != fmt.Sprint(n/100) {
					t.Errorf("message %d from %s has the metadata %q", n, from, got)
				}
				if time.Sleep(time.Millisecond); n%10 == 7 {
					return gameOver
				}
				return nil
			})
			x := ticker.Subscriber(h.give(h.keep(greeting.Greeter(own)), "alice", from))
			for n := range uint32(3000) {
				_ = x.Update(vat.OneWay(context.WithValue(h.Context(), numberKey{}, n)), n)
			}
			time.Sleep(time.Minute)
			for n := range uint32(3000) {
				if hasFailed, _ := outcomes.Load(n); hasFailed != (n%10 == 7) {
					t.Fatalf("message %d from %s has failed: %v", n, from, hasFailed)
				}
			}
		}, hook)
	}
}

// One decision covers a whole chain of calls, messages, tail calls and private actors: it has all its spans, or none.
func TestSamplingCoversWholeChains(t *testing.T) {
	spans := tracetest.NewSpanRecorder()
	cfg := meter.Config{Traces: sdk.NewTracerProvider(sdk.WithSpanProcessor(spans)), Sampling: meter.Sampling{SkipsRoots: 0.5, SkipsUnsampled: true}}
	metered(t, cfg, func(h *hall, m *meter.Meter) {
		last := h.give(h.spawn("alice", "last", func(context.Context, string) (string, error) { return "", nil }), "alice", "bob")
		desk := h.spawn("bob", "desk", func(ctx context.Context, _ string) (string, error) { return last.Greet(vat.Tail(ctx), "") })
		private, _ := vat.SpawnPrivate(h.at("bob").Vat, newJournal)
		other, _ := vat.SpawnPrivate(h.at("bob").Vat, newJournal)
		inbox := spawnUpdater(h.troupe("bob"), 1024, func(ctx context.Context, _ uint32) error {
			return vat.Tell(ctx, private, func(_ *journal, ctx context.Context) error {
				_, err := vat.Ask(ctx, other, func(_ *journal, ctx context.Context) (string, error) { return desk.Greet(ctx, "") })
				return err
			})
		})
		x := ticker.Subscriber(h.give(h.keep(greeting.Greeter(inbox)), "bob", "alice"))
		synctest.Wait()
		spans.Reset()
		for range 200 {
			_ = x.Update(vat.OneWay(h.Context()), 0)
		}
		time.Sleep(time.Second)
		h.wantCounts(m, meter.Server, "greeting.capnp:Greeter.greet", map[string]uint64{"": 400})
		sizes := map[trace.TraceID]int{}
		for _, s := range spans.Ended() {
			sizes[s.SpanContext().TraceID()]++
		}
		for id, n := range sizes {
			if n != 5 {
				t.Fatalf("trace %v has %d spans, want 2 for the message, 2 for the call and 1 for the tail call", id, n)
			}
		}
		if len(sizes) < 30 || len(sizes) > 170 { // That is ten standard deviations.
			t.Errorf("%d of 200 chains were traced, want about half", len(sizes))
		}
	})
}

// A vat that exports no spans still passes traces on, also through a private actor.
func TestTracesPassThrough(t *testing.T) {
	metered(t, meter.Config{}, func(h *hall, _ *meter.Meter) {
		last := h.give(h.spawn("bob", "last", func(ctx context.Context, _ string) (string, error) {
			return trace.SpanContextFromContext(ctx).TraceID().String(), nil
		}), "bob", "alice")
		private, _ := vat.SpawnPrivate(h.at("alice").Vat, newJournal)
		for _, flags := range []trace.TraceFlags{0, trace.FlagsSampled} {
			span := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{2}, TraceFlags: flags})
			ctx := trace.ContextWithSpanContext(h.Context(), span)
			got, err := vat.Ask(ctx, private, func(_ *journal, ctx context.Context) (string, error) { return last.Greet(ctx, "") })
			if got != span.TraceID().String() {
				t.Errorf("with flags %v, the method is in trace %q, %v", flags, got, err)
			}
		}
	})
}

// Metrics, unsampled traces, metadata and hooks leave messages and stream items batched. The items of a stream that ran before
// its failure count as successes.
func TestObservedMessagesStayBatched(t *testing.T) {
	hook := func(ctx context.Context, _ vat.ClientCall) (context.Context, func(error)) {
		return vat.WithMetadata(ctx, "tenant", "a"), func(error) {}
	}
	never := sdk.NewTracerProvider(sdk.WithSampler(sdk.NeverSample()))
	for name, cfg := range map[string]meter.Config{
		"metrics":       {},
		"node's SDK":    {Traces: never, Sampling: meter.Sampling{SkipsRoots: 1, SkipsUnsampled: true}},
		"program's SDK": {Traces: never},
	} {
		metered(t, cfg, func(h *hall, m *meter.Meter) {
			tr, bob := h.troupe("alice"), h.at("bob").Vat
			x := tr.from("bob", tr.mustSpawn(role{name: "x"}))
			warmUp(tr, x)
			if n := callsWhileBusy(tr, bob, x, func() { send(tr, x, make([]uint32, 200)...) }); n != 1 && engine.HasFastPath() {
				t.Errorf("%s: 200 messages took %d calls", name, n)
			}

			sink := files.Sink(h.give(h.keep(greeting.Greeter(files.NewSink(&smallSink{failsAt: 150}))), "alice", "bob"))
			write := func(from, to uint32) {
				for n := from; n < to; n++ {
					_ = sink.Write(h.Context(), binary.LittleEndian.AppendUint32(nil, n))
				}
			}
			write(0, 100)
			time.Sleep(time.Second)
			if n := callsWhileBusy(tr, bob, x, func() { write(100, 200) }); n > 2 && engine.HasFastPath() {
				t.Errorf("%s: 100 stream items took %d calls", name, n)
			}
			if err := sink.WaitStreaming(h.Context()); !errors.Is(err, gameOver) {
				t.Errorf("%s: WaitStreaming() = %v", name, err)
			}
			h.wantCounts(m, meter.Client, "files.capnp:Sink.write", map[string]uint64{"": 150, "failed": 50})
			h.wantCounts(m, meter.Server, "files.capnp:Sink.write", map[string]uint64{"": 150, "failed": 1})
		}, hook)
	}
}

// Calls that panic, time out, are canceled or are lost with their peer count once, under their error type.
func TestMeterCountsFailures(t *testing.T) {
	for _, from := range []string{"alice", "bob"} {
		metered(t, meter.Config{}, func(h *hall, m *meter.Meter) {
			tr := h.troupe("alice")
			x := h.give(tr.mustSpawn(role{name: "x"}), "alice", from)
			warmUp(tr, x)
			send(tr, x, 1, panicPrice, 2, exitPrice, 3)
			time.Sleep(time.Minute)
			for _, side := range []meter.Side{meter.Client, meter.Server} {
				h.wantCounts(m, side, "ticker.capnp:Subscriber.update", map[string]uint64{"": 6, "failed": 2})
			}

			short, stop := context.WithTimeout(h.Context(), time.Second)
			defer stop()
			_, _ = x.Greet(short, "wait")
			canceled, cancel := context.WithCancel(h.Context())
			time.AfterFunc(time.Second, cancel)
			_, _ = x.Greet(canceled, "wait")
			for _, side := range []meter.Side{meter.Client, meter.Server} {
				h.wantCounts(m, side, "greeting.capnp:Greeter.greet", map[string]uint64{"timeout": 1, "canceled": 1})
			}

			if from == "bob" {
				send(tr, x, slowPrice, 1, 2, 3)
				time.Sleep(time.Second / 2)
				h.link("bob", "alice").Cut()
				time.Sleep(time.Minute)
				h.wantCounts(m, meter.Client, "ticker.capnp:Subscriber.update", map[string]uint64{"": 6, "failed": 2, "disconnected": 4})
			}
		})
	}
}

// Messages that wait next to each other run in their own senders' traces, or in none.
func TestNeighborsKeepTheirTraces(t *testing.T) {
	metered(t, meter.Config{}, func(h *hall, _ *meter.Meter) {
		contextOf := func(n uint32) context.Context {
			id := trace.TraceID{byte(n / 3 % 3)} // The first of the three is invalid.
			return trace.ContextWithSpanContext(h.Context(),
				trace.NewSpanContext(trace.SpanContextConfig{TraceID: id, SpanID: trace.SpanID{1}, TraceFlags: trace.FlagsSampled}))
		}
		var checked atomic.Int32
		check := func(ctx context.Context, n uint32) error {
			time.Sleep(time.Millisecond)
			checked.Add(1)
			if got, want := trace.SpanContextFromContext(ctx).TraceID(), trace.SpanContextFromContext(contextOf(n)).TraceID(); got != want {
				t.Errorf("message %d runs in trace %v, want %v", n, got, want)
			}
			return nil
		}
		local := h.keep(greeting.Greeter(spawnUpdater(h.troupe("alice"), 1024, check)))
		remote := h.give(local, "alice", "bob")
		private, _ := vat.SpawnPrivate(h.at("alice").Vat, newJournal)
		for n := range uint32(300) {
			_ = ticker.Subscriber(local).Update(vat.OneWay(contextOf(n)), n)
			_ = ticker.Subscriber(remote).Update(vat.OneWay(contextOf(n)), n)
			_ = vat.Tell(contextOf(n), private, func(_ *journal, ctx context.Context) error { return check(ctx, n) })
		}
		if time.Sleep(time.Minute); checked.Load() != 900 {
			t.Errorf("%d of 900 messages have run", checked.Load())
		}
	})
}
