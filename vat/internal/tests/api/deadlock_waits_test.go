package api

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork/examples/api/files"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/api/party"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// A backCaller runs a function for each of its methods.
type backCaller struct {
	files.SinkServer
	f func(context.Context) error
}

func (b backCaller) Write(ctx context.Context, _ []byte) error { return b.f(ctx) }

func (b backCaller) CapBla(ctx context.Context) (party.CapBla, error) {
	return party.CapBla{}, b.f(ctx)
}

func passThrough(cfg *vat.Config, _ *transport.Config) {
	cfg.ClientInterceptors = []vat.ClientInterceptor{
		func(ctx context.Context, _ vat.ClientCall, next func(context.Context) error) error {
			return next(ctx)
		},
	}
}

// waitsOf returns what the running calls of a vat wait for.
func waitsOf(m *member) string {
	calls, _ := m.RunningCalls(nil, 10)
	var all []string
	for _, c := range calls {
		all = append(all, c.WaitsFor...)
	}
	return strings.Join(all, ", ")
}

// TestDeadlockInOtherWaits has a method that waits for something else than results, from an actor that calls it back.
// A stream that waits for room gets more, so its deadlock begins when it waits for its end.
func TestDeadlockInOtherWaits(t *testing.T) {
	longtests.Extra(t)
	longtests.Slow(t)
	write := func(ctx context.Context, x greeting.Greeter, n, size int) (err error) {
		for i := 0; i < n && err == nil; i++ {
			err = files.Sink(x).Write(ctx, make([]byte, size))
		}
		return err
	}
	for _, tt := range []struct {
		name, shown string
		wait        func(context.Context, *vat.Vat, greeting.Greeter) error
	}{
		{"Resolve", "a reference from", func(ctx context.Context, _ *vat.Vat, x greeting.Greeter) error {
			r := party.CarolAPI(x).CapBla(ctx)
			defer r.Release()
			return r.Resolve(ctx)
		}},
		{"Narrow", "a reference from", func(ctx context.Context, v *vat.Vat, x greeting.Greeter) error {
			r := party.CarolAPI(x).CapBla(ctx)
			defer r.Release()
			_, _, err := vat.Narrow(ctx, v, r)
			return err
		}},
		{"WaitStreaming", "the stream of", func(ctx context.Context, _ *vat.Vat, x greeting.Greeter) error {
			return errors.Join(write(ctx, x, 5, 1), x.WaitStreaming(ctx))
		}},
		{"credit", "the stream of", func(ctx context.Context, _ *vat.Vat, x greeting.Greeter) error {
			return errors.Join(write(ctx, x, 3000, 1), x.WaitStreaming(ctx))
		}},
		{"window", "the stream of", func(ctx context.Context, _ *vat.Vat, x greeting.Greeter) error {
			return errors.Join(write(ctx, x, 200, 1<<18), x.WaitStreaming(ctx))
		}},
	} {
		for _, kind := range []string{"local", "remote", "intercepted", "busy", "busy and remote"} {
			t.Run(tt.name+", "+kind, func(t *testing.T) {
				inHall(t, func(h *hall) {
					var with []func(*vat.Config, *transport.Config)
					if kind == "intercepted" {
						with = append(with, passThrough)
					}
					one, at, isBusy := h.start("one", with...), "one", strings.HasPrefix(kind, "busy")
					if strings.HasSuffix(kind, "remote") {
						at = "two"
					}
					var toA, toB greeting.Greeter
					a := h.spawn("one", "a", func(ctx context.Context, name string) (string, error) {
						if name == "inner" {
							return "", nil
						}
						return "", tt.wait(ctx, one.Vat, toB)
					})
					impl := backCaller{f: func(ctx context.Context) error {
						time.Sleep(10 * time.Millisecond)
						return greetErr(ctx, toA, "inner")
					}}
					b, err := vat.Spawn[greeting.Greeter](h.at(at).Vat, func(all []ref.Method, b backCaller) []ref.Method {
						return party.CarolAPIMethods(files.SinkMethods(all, b), b)
					}, func() backCaller { return impl })
					if err != nil {
						h.Fatal(err)
					}
					toA, toB = h.give(a, "one", at), h.give(h.keep(b), at, "one")
					ctx, cancel := context.WithTimeout(h.Context(), 20*time.Second)
					defer cancel()
					other := func() error { return nil }
					if isBusy { // Another client's call has the turn of b, so the victim is the one that a waits for.
						r := party.CarolAPI(b).CapBla(h.Context())
						defer r.Release()
						other = func() error { return r.Resolve(h.Context()) }
					}
					result := greetLater(ctx, a, "outer")
					time.Sleep(300 * time.Millisecond)
					if shown := waitsOf(one); !strings.Contains(shown, tt.shown) {
						h.Errorf("the calls wait for %q, want %q", shown, tt.shown)
					}
					began := time.Now()
					if err := receive(h.world, "answer", result); !errors.Is(err, vat.Deadlock) || time.Since(began) > 2*time.Second {
						h.Errorf("after %v, the call ends with %v, want a deadlock", time.Since(began), err)
					}
					if err := other(); errors.Is(err, vat.Deadlock) {
						h.Errorf("the other client's call fails with %v", err)
					}
				}, "two")
			})
		}
	}
}

// TestDeadlockVictim has two actors that call each other. Only a call that can't finish may fail early. If neither is
// sure not to, the cycle is logged once, and shown.
func TestDeadlockVictim(t *testing.T) {
	type call = func(context.Context) error
	plain := func(ctx context.Context, other call) error { return other(ctx) }
	timed := func(d time.Duration) func(context.Context, call) error {
		return func(ctx context.Context, other call) error {
			ctx, cancel := context.WithTimeout(ctx, d)
			defer cancel()
			return other(ctx)
		}
	}
	for _, tt := range []struct {
		name      string
		a, b      func(context.Context, call) error
		deadlines [2]time.Duration // of the callers of a and b
		want      error            // for the call of a; that of b finishes
	}{
		{"timeout", timed(3 * time.Second), plain, [2]time.Duration{9, 9}, vat.Deadlock},
		{"earlier deadline of the caller", plain, plain, [2]time.Duration{3, 4}, vat.Deadlock},
		{"two timeouts", timed(3 * time.Second), timed(4 * time.Second), [2]time.Duration{9, 9}, context.DeadlineExceeded},
		{"timeout after the other deadline", plain, timed(5 * time.Second), [2]time.Duration{3, 9}, context.DeadlineExceeded},
		{"hedge", func(ctx context.Context, other call) error {
			result := make(chan error, 2)
			go func() { result <- other(ctx) }()
			time.AfterFunc(3*time.Second, func() { result <- nil })
			return <-result
		}, plain, [2]time.Duration{9, 9}, nil},
	} {
		for i := range 8 { // The ranks are random.
			inHall(t, func(h *hall) {
				log, at := new(cycleLog), []string{"one", "two"}[i%2]
				one := h.start("one", log.attach)
				h.start("two", log.attach)
				var toA, toB greeting.Greeter
				method := func(f func(context.Context, call) error, to *greeting.Greeter) script {
					return func(ctx context.Context, name string) (string, error) {
						if time.Sleep(time.Millisecond); name == "inner" {
							return "", nil
						}
						return "", f(ctx, func(ctx context.Context) error { return greetErr(ctx, *to, "inner") })
					}
				}
				a, b := h.spawn("one", "a", method(tt.a, &toB)), h.spawn(at, "b", method(tt.b, &toA))
				toA, toB = h.give(a, "one", at), h.give(b, at, "one")
				var results []<-chan error
				for i, x := range []greeting.Greeter{a, b} {
					ctx, cancel := context.WithTimeout(h.Context(), tt.deadlines[i]*time.Second)
					defer cancel()
					results = append(results, greetLater(ctx, x, "outer"))
				}
				time.Sleep(2 * time.Second)
				if shown := waitsOf(one); strings.Contains(shown, "[possible deadlock]") == (tt.want == vat.Deadlock) {
					h.Errorf("%s: the calls wait for %q", tt.name, shown)
				}
				if err := receive(h.world, "answer", results[0]); !errors.Is(err, tt.want) {
					h.Errorf("%s: the call of a ends with %v, want %v", tt.name, err, tt.want)
				}
				if err := receive(h.world, "answer", results[1]); err != nil {
					h.Errorf("%s: the call of b fails with %v", tt.name, err)
				}
				if time.Sleep(time.Second); len(log.all()) != 1 {
					h.Errorf("%s: the logs have the cycles %q, want one", tt.name, log.all())
				}
			})
		}
	}
}
