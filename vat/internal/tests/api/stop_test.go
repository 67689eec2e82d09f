package api

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/vat"
)

// A flusher takes a second to shut down.
type flusher struct {
	greeting.GreeterServer
	flushed *atomic.Int32
}

func (f flusher) Shutdown() {
	time.Sleep(time.Second)
	f.flushed.Add(1)
}

func spawnFlushers(w *world, v *vat.Vat, n int) (flushed *atomic.Int32) {
	flushed = new(atomic.Int32)
	pool, err := vat.SpawnPool[greeting.Greeter](v, n, greeting.GreeterMethods,
		func(context.Context, vat.Actor) (greeting.GreeterServer, error) {
			return flusher{flushed: flushed}, nil
		})
	if err != nil {
		w.Fatal(err)
	}
	w.Cleanup(pool.Release)
	return flushed
}

// TestWorkersStopTogether shuts down a pool whose workers would miss the deadline if they stopped one after the other.
func TestWorkersStopTogether(t *testing.T) {
	inWorld(t, func(w *world) {
		alice := w.at("alice")
		flushed := spawnFlushers(w, alice.Vat, 32)
		ctx, cancel := context.WithTimeout(w.Context(), 10*time.Second)
		defer cancel()
		if err := alice.Shutdown(ctx); err != nil || flushed.Load() != 32 {
			w.Errorf("Shutdown() = %v, and %d of 32 workers have flushed", err, flushed.Load())
		}
		time.Sleep(time.Minute)
	}, "alice")
}

// TestStopRootActor stops the vat's own actor, which closes the vat and its sessions, and shuts its actors down.
func TestStopRootActor(t *testing.T) {
	inWorld(t, func(w *world) {
		alice, bob := w.at("alice"), w.at("bob")
		bob.connected("alice")
		flushed := spawnFlushers(w, alice.Vat, 1)
		alice.ActorSystem().Root.Stop(alice.PID("vat"))
		receive(w, "end of the vat", alice.Done())
		time.Sleep(time.Minute)
		if flushed.Load() != 1 || bob.sessions() != 0 {
			w.Errorf("%d actors have shut down, and Bob has %d sessions, want 1 and 0", flushed.Load(), bob.sessions())
		}
	}, "alice", "bob")
}

// TestActorSystemShutdown calls protoactor's Shutdown before and after Close. Neither may panic.
func TestActorSystemShutdown(t *testing.T) {
	inWorld(t, func(w *world) {
		alice, bob := w.at("alice"), w.at("bob")
		alice.ActorSystem().Shutdown()
		alice.close()
		bob.close()
		bob.ActorSystem().Shutdown()
		synctest.Wait()
		if !alice.ActorSystem().IsStopped() || !bob.ActorSystem().IsStopped() {
			w.Error("a system has not stopped")
		}
	}, "alice", "bob")
}
