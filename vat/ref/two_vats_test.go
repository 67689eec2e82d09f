package ref_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// These tests hand one vat's references to another vat of the same process, without a connection.

// inTwoVats runs test in fake time.
func inTwoVats(t *testing.T, test func(t *testing.T, a, b *vat.Vat)) {
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewMemory()
		test(t, startIn(t, network, "a", vat.Config{}), startIn(t, network, "b", vat.Config{}))
	})
}

// A client for another vat's reference leaves nothing to the garbage collector. Intercept and relays use such clients.
func TestClientOfOtherVatReleasesObject(t *testing.T) {
	inTwoVats(t, func(t *testing.T, a, b *vat.Vat) {
		s := &shop{ended: make(chan struct{})}
		object := newShop(s)
		promise, resolver := vat.NewPromise[ref.Ref](a)
		unresolved := vat.ToClient(b, promise)
		resolver.Fulfill(object)
		vat.ToClient(b, promise).Release()
		unresolved.Release()
		promise.Release()
		object.Release()
		synctest.Wait()
		select {
		case <-s.ended:
		default:
			t.Error("the object is still alive")
		}
	})
}

// Promises of two vats that are resolved to each other break, as in one vat.
func TestPromiseCycleAcrossVats(t *testing.T) {
	inTwoVats(t, func(t *testing.T, a, b *vat.Vat) {
		x, resolveX := vat.NewPromise[ref.Ref](a)
		y, resolveY := vat.NewPromise[ref.Ref](b)
		queued := callOpen(t.Context(), x)
		go resolveX.Fulfill(y)
		go resolveY.Fulfill(x)
		for _, r := range []ref.Ref{queued, x, y} {
			if _, err := callGreet(t.Context(), r, ""); err == nil || !strings.Contains(err.Error(), "resolved to itself") {
				t.Errorf("greet() = %v", err)
			}
		}
	})
}

// A call fails if relays of two vats forward it to each other.
func TestRelayCycleAcrossVats(t *testing.T) {
	inTwoVats(t, func(t *testing.T, a, b *vat.Vat) {
		x, relayX := vat.NewRelay[ref.Ref](a)
		y, relayY := vat.NewRelay[ref.Ref](b)
		relayX.Connect(vat.ToClient(a, y))
		relayY.Connect(vat.ToClient(b, x))
		if _, err := callGreet(t.Context(), x, ""); err == nil || !strings.Contains(err.Error(), "goes in a circle") {
			t.Errorf("greet() = %v", err)
		}
	})
}

// Intercept and FromClient keep the interceptors of another vat's reference, and each runs once.
func TestInterceptorsOfOtherVat(t *testing.T) {
	inTwoVats(t, func(t *testing.T, a, b *vat.Vat) {
		var seen []string
		named := func(name string) vat.ClientInterceptor {
			return func(ctx context.Context, _ vat.ClientCall, next nextFunc) error {
				seen = append(seen, name)
				return next(ctx)
			}
		}
		x := vat.Intercept(a, newShop(&shop{greet: polite}), named("inner"))
		for _, tt := range []struct {
			name, want string
			x          ref.Ref
		}{
			{"nested", "outer inner", vat.Intercept(b, x, named("outer"))},
			{"nested client", "outer inner", vat.FromClient[ref.Ref](b, vat.Intercept(b, vat.ToClient(a, x), named("outer")))},
			{"converted", "inner", vat.FromClient[ref.Ref](b, vat.ToClient(a, x))},
		} {
			seen = nil
			if _, err := callGreet(t.Context(), tt.x, ""); err != nil || strings.Join(seen, " ") != tt.want {
				t.Errorf("%s: greet() = %v, through %v, want %s", tt.name, err, seen, tt.want)
			}
		}
	})
}
