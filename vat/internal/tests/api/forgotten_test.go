package api

import (
	"context"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

type forgottenGreeter struct{ isDown *atomic.Bool }

func (forgottenGreeter) Greet(context.Context, string) (string, error) { return "", nil }
func (g forgottenGreeter) Shutdown()                                   { g.isDown.Store(true) }

// The garbage collector can't wake a vat in a synctest bubble. An idle one still has to notice a forgotten reference.
func TestIdleVatInBubbleReleasesForgottenActor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, err := transport.NewMemory().Vat("host", transport.Config{})
		if err != nil {
			t.Fatal(err)
		}
		v, err := vat.New(vat.Config{Network: network})
		if err != nil {
			t.Fatal(err)
		}
		defer kernel.Of(v).Abort()
		g := forgottenGreeter{new(atomic.Bool)}
		if _, err := vat.Spawn[greeting.Greeter](v, greeting.GreeterMethods, func() greeting.GreeterServer { return g }); err != nil {
			t.Fatal(err)
		}
		for i := 0; i < 1000 && !g.isDown.Load(); i++ {
			runtime.GC()
			time.Sleep(time.Minute)
		}
		if !g.isDown.Load() {
			t.Error("the actor has not shut down")
		}
	})
}
