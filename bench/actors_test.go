package main

import (
	"context"
	"testing"

	"github.com/vatwork/vatwork/bench/systems"
)

// withCounter runs a benchmark with a new vat, and an actor in it.
func withCounter(b *testing.B, f func(ctx context.Context, r systems.Runtime, c systems.Counter) error) {
	r, err := systems.Runtimes[systems.Vatwork.Name]()
	if err != nil {
		b.Fatal(err)
	}
	defer r.Close()
	c, err := r.Spawn(b.Context(), "")
	if err == nil {
		b.ResetTimer()
		err = f(b.Context(), r, c)
	}
	if err != nil {
		b.Fatal(err)
	}
}

func BenchmarkActorMessage(b *testing.B) {
	withCounter(b, func(ctx context.Context, _ systems.Runtime, c systems.Counter) error {
		return systems.Burst(ctx, c, b.N)
	})
}

// BenchmarkActorPairs gives each of its goroutines an actor. With -cpu 1,2 it shows how calls scale, and with -mutexprofile
// that the pairs share no lock.
func BenchmarkActorPairs(b *testing.B) {
	withCounter(b, func(ctx context.Context, r systems.Runtime, _ systems.Counter) error {
		b.SetParallelism(16)
		b.RunParallel(func(pb *testing.PB) {
			ctx, cancel := context.WithCancel(ctx) // Waiting for a context locks its channel.
			defer cancel()
			c, err := r.Spawn(ctx, "")
			for err == nil && pb.Next() {
				_, err = c.Total(ctx)
			}
			if err != nil {
				b.Error(err)
			}
		})
		return nil
	})
}

func BenchmarkActorRing(b *testing.B) {
	withCounter(b, func(ctx context.Context, r systems.Runtime, _ systems.Counter) error {
		lap, err := r.Ring(1000)
		if err != nil {
			return err
		}
		b.ResetTimer()
		return lap(ctx, b.N)
	})
}
