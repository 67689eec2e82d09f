package ref_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

type nextFunc = func(context.Context) error

// intercepted runs test in fake time, with a local and a remote reference to a shop, and with around as the interceptor of the
// vat and of the reference.
func intercepted(t *testing.T, setUp func(t *testing.T) (*shop, vat.ClientInterceptor, func(x ref.Ref))) {
	for _, place := range []string{"local", "remote"} {
		for _, owner := range []string{"vat", "reference"} {
			t.Run(place+"/"+owner, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s, around, test := setUp(t)
					var cfg vat.Config
					if owner == "vat" {
						cfg.ClientInterceptors = []vat.ClientInterceptor{around}
					}
					p := newPair(t, s, cfg)
					x := anyShop{p.shop}
					if place == "local" {
						var err error
						if x, err = vat.Spawn[anyShop](p.client, methodsOf, func() *shop { return s }); err != nil {
							t.Fatal(err)
						}
					}
					if owner == "reference" {
						x = vat.Intercept(p.client, x, around)
					}
					test(x.Ref)
				})
			})
		}
	}
}

// Each attempt gets the parameters, with their references, and its own metadata.
func TestInterceptorRetries(t *testing.T) {
	intercepted(t, func(t *testing.T) (*shop, vat.ClientInterceptor, func(ref.Ref)) {
		retry := func(ctx context.Context, call vat.ClientCall, next nextFunc) error {
			err := next(ctx)
			for n := 0; n < 2 && call.Method.MethodName == "ask" && exc.IsType(err, exc.Overloaded); n++ {
				err = next(ctx)
			}
			return err
		}
		return &shop{}, retry, func(x ref.Ref) {
			for _, name := range []string{"ann", strings.Repeat("long", 10_000)} {
				attempts := 0
				busy := newShop(&shop{greet: func(_ context.Context, name string) (string, error) {
					if attempts++; attempts < 3 {
						return "", exc.New(exc.Overloaded, "", "busy")
					}
					return name, nil
				}})
				if got, err := callAsk(t.Context(), x, busy, name); got != "asked: "+name || err != nil || attempts != 3 {
					t.Errorf("ask() = %.20q, %v, after %d attempts", got, err, attempts)
				}
				busy.Release()
			}
		}
	})
}

// The caller gets the interceptor's error. That says NotRun only if no attempt has run.
func TestInterceptorDecidesOutcome(t *testing.T) {
	errOwn := errors.New("the interceptor's own")
	for name, tt := range map[string]struct {
		around   func(context.Context, nextFunc) error
		want     string
		isNotRun bool
	}{
		"refuses":      {func(context.Context, nextFunc) error { return errOwn }, errOwn.Error(), true},
		"skips next":   {func(context.Context, nextFunc) error { return nil }, "without calling next", true},
		"fails a call": {func(ctx context.Context, next nextFunc) error { _ = next(ctx); return errOwn }, errOwn.Error(), false},
		"hides an error": {func(ctx context.Context, next nextFunc) error {
			_ = next(vat.WithMetadata(ctx, "fail", "yes"))
			return nil
		}, "sold out", false},
		"has a second attempt refused": {func(ctx context.Context, next nextFunc) error {
			_ = next(vat.WithMetadata(ctx, "fail", "yes"))
			ctx, cancel := context.WithCancel(ctx)
			cancel()
			return next(ctx)
		}, "canceled", false},
	} {
		t.Run(name, func(t *testing.T) {
			intercepted(t, func(t *testing.T) (*shop, vat.ClientInterceptor, func(ref.Ref)) {
				s := &shop{greet: func(ctx context.Context, name string) (string, error) {
					if vat.Metadata(ctx)["fail"] != "" {
						return "", errors.New("sold out")
					}
					return name, nil
				}}
				around := func(ctx context.Context, _ vat.ClientCall, next nextFunc) error { return tt.around(ctx, next) }
				return s, around, func(x ref.Ref) {
					got, err := callGreet(t.Context(), x, "ann")
					if got != "" || err == nil || !strings.Contains(err.Error(), tt.want) || errors.Is(err, vat.NotRun) != tt.isNotRun {
						t.Errorf("greet() = %q, %v, and NotRun is %t", got, err, errors.Is(err, vat.NotRun))
					}
					if tt.want == errOwn.Error() && !errors.Is(err, errOwn) {
						t.Errorf("greet() = %v, which doesn't wrap the interceptor's error", err)
					}
				}
			})
		})
	}
}

// An interceptor hedges: it makes two attempts at once, and returns when the second one has. The first one ends later.
func TestInterceptorHedges(t *testing.T) {
	intercepted(t, func(t *testing.T) (*shop, vat.ClientInterceptor, func(ref.Ref)) {
		s := &shop{greet: func(ctx context.Context, name string) (string, error) {
			if vat.Go(ctx); vat.Metadata(ctx)["attempt"] == "slow" {
				time.Sleep(time.Second)
			}
			return name + " " + vat.Metadata(ctx)["attempt"], nil
		}}
		var slow sync.WaitGroup
		var kept nextFunc
		hedge := func(ctx context.Context, _ vat.ClientCall, next nextFunc) error {
			kept = next
			slow.Go(func() { _ = next(vat.WithMetadata(ctx, "attempt", "slow")) })
			time.Sleep(time.Millisecond)
			return next(vat.WithMetadata(ctx, "attempt", "quick"))
		}
		return s, hedge, func(x ref.Ref) {
			for _, name := range []string{"ann", "bob"} {
				if got, err := callGreet(t.Context(), x, name); got != name+" quick" || err != nil {
					t.Errorf("greet() = %q, %v", got, err)
				}
			}
			if slow.Wait(); kept(t.Context()) == nil {
				t.Error("next has sent a call after its interceptor had returned")
			}
		}
	})
}

// The usual interceptor for timeouts cancels its context when it returns. Calls that don't block go on, until the deadline.
func TestInterceptorTimeout(t *testing.T) {
	intercepted(t, func(t *testing.T) (*shop, vat.ClientInterceptor, func(ref.Ref)) {
		var written atomic.Int32
		s := &shop{
			write: func([]byte) error { time.Sleep(time.Millisecond); written.Add(1); return nil },
			greet: func(ctx context.Context, name string) (string, error) {
				d, _ := time.ParseDuration(name)
				select {
				case <-time.After(d):
				case <-ctx.Done():
				}
				return name, ctx.Err()
			},
		}
		timeout := func(ctx context.Context, _ vat.ClientCall, next nextFunc) error {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			return next(ctx)
		}
		return s, timeout, func(x ref.Ref) {
			later := func(ctx context.Context, d string) func() error {
				c := ref.Begin(ctx, x, greet, one, 0)
				c.Params().SetText(0, d)
				return ref.Later(c, func(ref.Reader) {})
			}
			if err := later(t.Context(), "10ms")(); err != nil {
				t.Errorf("a quick call = %v", err)
			}
			if err := later(t.Context(), "1m")(); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("a slow call = %v, want the interceptor's deadline", err)
			}
			ctx, cancel := context.WithCancel(t.Context())
			wait := later(ctx, "500ms")
			if cancel(); !errors.Is(wait(), context.Canceled) {
				t.Errorf("a call that its caller has canceled = %v", wait())
			}
			if got, err := callGreet(t.Context(), callOpen(t.Context(), x), "10ms"); got != "10ms" || err != nil {
				t.Errorf("a pipelined call = %q, %v", got, err)
			}
			for range 10 {
				if err := callWrite(t.Context(), x, nil); err != nil {
					t.Error(err)
				}
			}
			if err := x.WaitStreaming(t.Context()); err != nil || written.Load() != 10 {
				t.Errorf("WaitStreaming() = %v, after %d items", err, written.Load())
			}
			for range 2000 { // They take longer than the timeout.
				if err := postWrite(t.Context(), x, nil); err != nil {
					t.Error(err)
				}
			}
			for range 2000 {
				if err := callWrite(vat.OneWay(t.Context()), x, nil); err != nil {
					t.Error(err)
				}
			}
			if time.Sleep(time.Minute); written.Load() != 4010 {
				t.Errorf("%d of 4000 messages and one-way items have arrived", written.Load()-10)
			}
		}
	})
}

// A retry would break the order of the calls that don't block, so they are sent once.
func TestInterceptorSendsOthersOnce(t *testing.T) {
	intercepted(t, func(t *testing.T) (*shop, vat.ClientInterceptor, func(ref.Ref)) {
		var runs atomic.Int32
		s := &shop{
			write: func([]byte) error { runs.Add(1); return nil },
			greet: func(_ context.Context, name string) (string, error) { runs.Add(1); return name, nil },
		}
		twice := func(ctx context.Context, call vat.ClientCall, next nextFunc) error {
			err := next(ctx)
			if call.IsBlocking || next(ctx) == nil {
				t.Errorf("%s can be sent again", call.Method.MethodName)
			}
			return err
		}
		return s, twice, func(x ref.Ref) {
			greet := func(ctx context.Context) error { _, err := callGreet(ctx, x, ""); return err }
			callOpen(t.Context(), x).Release()
			err := errors.Join(vat.Start(t.Context(), greet)(), postWrite(t.Context(), x, nil), callWrite(t.Context(), x, nil), greet(t.Context()))
			if err != nil || runs.Load() != 4 {
				t.Errorf("the calls = %v, after %d runs, want 4", err, runs.Load())
			}
		}
	})
}

// Hooks run between the interceptors of the reference and those of the vat. So the attempts of the latter share what a hook has added.
func TestHooksSeeRetriedCallOnce(t *testing.T) {
	var seen []string
	twice := func(name string) vat.ClientInterceptor {
		return func(ctx context.Context, _ vat.ClientCall, next nextFunc) error {
			seen = append(seen, name)
			return errors.Join(next(ctx), next(ctx))
		}
	}
	hook := func(ctx context.Context, _ vat.ClientCall) (context.Context, func(error)) {
		seen = append(seen, "hook")
		return ctx, func(error) { seen = append(seen, "end") }
	}
	s := &shop{greet: func(context.Context, string) (string, error) { seen = append(seen, "run"); return "", nil }}
	p := newPair(t, s, vat.Config{CallHooks: []vat.CallHook{hook}, ClientInterceptors: []vat.ClientInterceptor{twice("vat")}})
	_, err := callGreet(t.Context(), vat.Intercept(p.client, anyShop{p.shop}, twice("reference")).Ref, "")
	if want := strings.Fields("reference hook vat run run end hook vat run run end"); err != nil || !slices.Equal(seen, want) {
		t.Errorf("greet() = %v, in the order %v, want %v", err, seen, want)
	}
}

// A reference keeps its interceptors when it is converted, and when it gets more.
func TestInterceptorsStayWithReference(t *testing.T) {
	var seen []string
	named := func(name string) vat.ClientInterceptor {
		return func(ctx context.Context, _ vat.ClientCall, next nextFunc) error {
			seen = append(seen, name)
			return next(ctx)
		}
	}
	p := newPair(t, &shop{greet: polite}, vat.Config{ClientInterceptors: []vat.ClientInterceptor{named("vat")}})
	client := vat.Intercept(p.client, vat.ToClient(p.client, p.shop), named("inner"))
	defer client.Release()
	for _, tt := range []struct {
		name, want string
		x          ref.Ref
	}{
		{"converted", "inner vat", vat.FromClient[ref.Ref](p.client, client.AddRef())},
		{"nested", "outer inner vat", vat.Intercept(p.client, vat.Intercept(p.client, p.shop, named("inner")), named("outer"))},
		{"nested client", "outer inner vat", vat.FromClient[ref.Ref](p.client, vat.Intercept(p.client, client.AddRef(), named("outer")))},
	} {
		seen = nil
		if _, err := callGreet(t.Context(), tt.x, ""); err != nil || strings.Join(seen, " ") != tt.want {
			t.Errorf("%s: greet() = %v, through %v, want %s", tt.name, err, seen, tt.want)
		}
	}
}

// No item follows one that an interceptor has refused, until the program starts over.
func TestRefusedItemFailsStream(t *testing.T) {
	intercepted(t, func(t *testing.T) (*shop, vat.ClientInterceptor, func(ref.Ref)) {
		var written []byte
		s := &shop{write: func(data []byte) error { written = append(written, data...); return nil }}
		errQuota, calls := errors.New("over the quota"), 0
		quota := func(ctx context.Context, _ vat.ClientCall, next nextFunc) error {
			if calls++; calls == 2 {
				return errQuota
			}
			return next(ctx)
		}
		return s, quota, func(x ref.Ref) {
			upload := func() error {
				for _, b := range []byte("abc") {
					_ = callWrite(t.Context(), x, []byte{b})
				}
				return x.WaitStreaming(t.Context())
			}
			if err := upload(); !errors.Is(err, errQuota) || string(written) != "a" {
				t.Errorf("WaitStreaming() = %v, after the items %q", err, written)
			}
			if err := upload(); err != nil || string(written) != "aabc" {
				t.Errorf("the second WaitStreaming() = %v, after the items %q", err, written)
			}
		}
	})
}

// The call after a stream fails if an interceptor has refused the last item, as it does if the host has.
func TestRefusedItemFailsNextCall(t *testing.T) {
	intercepted(t, func(t *testing.T) (*shop, vat.ClientInterceptor, func(ref.Ref)) {
		errQuota := errors.New("over the quota")
		quota := func(ctx context.Context, call vat.ClientCall, next nextFunc) error {
			if call.Stream != nil {
				return errQuota
			}
			return next(ctx)
		}
		return &shop{greet: polite}, quota, func(x ref.Ref) {
			_ = callWrite(t.Context(), x, nil)
			if _, err := callGreet(t.Context(), x, ""); !errors.Is(err, errQuota) {
				t.Errorf("the call after the item = %v", err)
			}
			if err := x.WaitStreaming(t.Context()); !errors.Is(err, errQuota) {
				t.Errorf("WaitStreaming() = %v", err)
			}
			if _, err := callGreet(t.Context(), x, ""); err != nil {
				t.Errorf("the call after that = %v", err)
			}
		}
	})
}

// A subscription ends with the error of a refused item, even if that is the topic's last value.
func TestRefusedItemEndsSubscription(t *testing.T) {
	intercepted(t, func(t *testing.T) (*shop, vat.ClientInterceptor, func(ref.Ref)) {
		errQuota := errors.New("over the quota")
		quota := func(context.Context, vat.ClientCall, nextFunc) error { return errQuota }
		return &shop{}, quota, func(x ref.Ref) {
			topic := vat.Topic[[]byte]{Keep: 1}
			topic.Publish([]byte("a"))
			topic.Close(nil)
			err := topic.Subscribe(t.Context(), func(ctx context.Context, data []byte) error { return callWrite(ctx, x, data) })
			if !errors.Is(err, errQuota) {
				t.Errorf("Subscribe() = %v", err)
			}
		}
	})
}

// Messages in a series share memory. A server interceptor that keeps one must not see or run a later one in its place.
func TestServerInterceptorKeepsMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got []byte
		var kept []func() (capnp.Struct, error)
		keep := func(ctx context.Context, call vat.ServerCall, next nextFunc) error {
			time.Sleep(time.Millisecond) // The messages queue up.
			if len(kept) > 0 {
				if args, err := kept[len(kept)-1](); args.HasPtr(0) || err == nil {
					t.Errorf("an earlier message has the parameters %v, and its next = %v", args, err)
				}
			}
			kept = append(kept, func() (capnp.Struct, error) { return call.Args(), next(ctx) })
			return next(ctx)
		}
		s := &shop{write: func(data []byte) error { got = append(got, data...); return nil }}
		x, err := vat.Spawn[anyShop](newPair(t, s, vat.Config{}).client, methodsOf, func() *shop { return s }, vat.Intercepted(keep))
		if err != nil {
			t.Fatal(err)
		}
		for _, b := range []byte("abcdef") {
			if err := postWrite(t.Context(), x.Ref, []byte{b}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Second)
		if synctest.Wait(); string(got) != "abcdef" {
			t.Errorf("the shop has got %q", got)
		}
	})
}
