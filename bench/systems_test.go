package main

import (
	"context"
	"fmt"
	"testing"

	"github.com/vatwork/vatwork/bench/systems"
	"github.com/vatwork/vatwork/bench/wire"
)

// benchmarkSystems runs a benchmark of each system. prepare returns the operation to repeat.
func benchmarkSystems(b *testing.B, all []*systems.System, prepare func(*testing.B, *systems.System) (op func(context.Context) error)) {
	for _, s := range all {
		b.Run(s.Name, func(b *testing.B) {
			op := prepare(b, s)
			b.ReportAllocs()
			for b.Loop() {
				if err := op(b.Context()); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// closeAtEnd returns c, and closes it at the end of the benchmark.
func closeAtEnd[C interface{ Close() error }](b *testing.B, c C, err error) C {
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		if err := c.Close(); err != nil {
			b.Error(err)
		}
	})
	return c
}

func BenchmarkData(b *testing.B) {
	for _, size := range []int{64 << 10, 1 << 20} {
		b.Run(fmt.Sprintf("%dKiB", size>>10), func(b *testing.B) {
			benchmarkSystems(b, []*systems.System{systems.Vatwork, systems.VatworkCapnpGo, systems.GoCapnp}, func(b *testing.B, s *systems.System) func(context.Context) error {
				c, data := dialNew(b, s), make([]byte, size)
				b.SetBytes(2 * int64(size))
				return func(ctx context.Context) error { return c.Echo(ctx, data) }
			})
		})
	}
}

func BenchmarkStream(b *testing.B) {
	const pieces, size = 32, 64 << 10
	benchmarkSystems(b, []*systems.System{systems.Vatwork, systems.VatworkCapnpGo, systems.GoCapnp}, func(b *testing.B, s *systems.System) func(context.Context) error {
		c, data := dialNew(b, s), make([]byte, size)
		b.SetBytes(pieces * size)
		return func(ctx context.Context) error { return c.Stream(ctx, data, pieces) }
	})
}

// dialNew starts a server of s and returns a caller for it.
func dialNew(b *testing.B, s *systems.System) systems.Caller {
	c, _ := dialBroker(b, s, "")
	return c
}

// dialBroker starts a server of s, which is a broker if host is not "". It returns a caller for the server, and its address.
func dialBroker(b *testing.B, s *systems.System, host string) (c systems.Caller, addr string) {
	served, err := s.Serve(systems.TCP, host)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { served.Close() })
	c, err = s.Dial(b.Context(), systems.TCP, served.Addr)
	return closeAtEnd(b, c, err), served.Addr
}

func BenchmarkForward(b *testing.B) {
	benchmarkSystems(b, []*systems.System{systems.Vatwork, systems.VatworkProxied, systems.GoCapnp}, func(b *testing.B, s *systems.System) func(context.Context) error {
		_, carol := dialBroker(b, s, "")
		bob, _ := dialBroker(b, s, carol)
		desk, err := bob.(systems.Object).Get(b.Context(), wire.SourceTails)
		closeAtEnd(b, desk, err)
		data := make([]byte, 16)
		return func(ctx context.Context) error { return desk.Echo(ctx, data) }
	})
}

func BenchmarkLocal(b *testing.B) {
	v, kinds, err := systems.NewLocalObjects()
	closeAtEnd(b, v, err)
	for _, kind := range kinds {
		for _, callers := range []int{1, 64} {
			b.Run(fmt.Sprintf("%s/callers=%d", kind.System.Name, callers), func(b *testing.B) {
				object, err := kind.New()
				if err != nil {
					b.Fatal(err)
				}
				defer object.Close()
				b.ReportAllocs()
				b.ResetTimer()
				if err := together(b.N, callers, func() error { return object.Echo(b.Context(), make([]byte, 16)) }); err != nil {
					b.Fatal(err)
				}
			})
		}
	}
}
