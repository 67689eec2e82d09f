package ref_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

// TestFewCallers makes calls over a socket. Callers come and go,
// contexts end, and the host calls back. Every call must end, with its own results.
func TestFewCallers(t *testing.T) {
	for seed := range longtests.Pick[uint64](4, 60) {
		server := startTCP(t, "server", vat.Config{Offer: newShop(&shop{greet: polite})})
		client := startTCP(t, "client", vat.Config{})
		x := vat.Bootstrap[anyShop](t.Context(), client, server.ID(), server.Addrs()...).Ref
		var all sync.WaitGroup
		for i := range 1 + seed%3 {
			random := rand.New(rand.NewPCG(seed, i))
			all.Go(func() {
				for range 500 {
					callSomehow(t, x, random)
				}
			})
		}
		all.Wait()
		kernel.Of(client).Abort()
		kernel.Of(server).Abort()
	}
}

func callSomehow(t *testing.T, x ref.Ref, random *rand.Rand) {
	ctx, cancel := t.Context(), func() {}
	mayEnd := random.IntN(4) == 0
	if mayEnd {
		after := time.Duration(random.IntN(100)) * time.Microsecond
		if random.IntN(2) == 0 {
			ctx, cancel = context.WithTimeout(ctx, after)
		} else {
			ctx, cancel = context.WithCancel(ctx)
			time.AfterFunc(after, cancel)
		}
	}
	defer cancel()
	name := "you"
	if random.IntN(10) == 0 {
		name = strings.Repeat("long", random.IntN(30_000))
	}
	want := "Hello, " + name
	var got string
	var err error
	if random.IntN(20) == 0 {
		own := newShop(&shop{greet: polite})
		defer own.Release()
		want = "asked: " + want
		got, err = callAsk(ctx, x, own, name)
	} else {
		got, err = callGreet(ctx, x, name)
	}
	isLate := errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
	if err != nil && !(mayEnd && isLate) || err == nil && got != want {
		t.Errorf("got %.30q, %v, want %.30q", got, err, want)
	}
}
