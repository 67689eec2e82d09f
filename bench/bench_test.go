package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"runtime"
	"testing"

	"github.com/vatwork/vatwork/bench/systems"
	api "github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/hello/greeting"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

const frameBytes = 128 // a small call on the wire

// greeters start the same service with each of the two systems.
var greeters = map[string]func(testing.TB) greeting.Greeter{
	"vatwork": vatworkGreeter, "go-capnp": goCapnpGreeter,
}

// handoffs are the ways in which Alice can get Carol's capability.
var handoffs = map[string]func(trio, context.Context) error{
	"fresh": trio.fresh, "pipelined": trio.pipelined, "none": trio.none,
}

// TestWorkloads checks the operations that the benchmarks repeat.
func TestWorkloads(t *testing.T) {
	for name, start := range greeters {
		t.Run("Call/"+name, func(t *testing.T) {
			c := start(t)
			if err := together(256, 64, func() error { return greet(t.Context(), c) }); err != nil {
				t.Fatal(err)
			}
		})
	}
	for name, f := range handoffs {
		t.Run("Handoff/"+name, func(t *testing.T) {
			tr := newTrio(t)
			for range 3 {
				if err := f(tr, t.Context()); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

// TestCallAllocations limits the allocations of a call, on both sides together, for the code of each generator. With capnpc-go's code,
// go-capnp makes most of them.
func TestCallAllocations(t *testing.T) {
	client := startPlain(t, "client", vat.Config{})
	server := startPlain(t, "server", vat.Config{Offer: api.NewGreeter(readableGreeter{})})
	fresh, old := vat.Bootstrap[api.Greeter](t.Context(), client, server.ID(), server.Addrs()...), vatworkGreeter(t)
	for _, tt := range []struct {
		code string
		most float64
		call func() error
	}{
		{"vatgen", 7, func() error { _, err := fresh.Greet(t.Context(), "Alice"); return err }},
		{"capnpc-go", 55, func() error { return greet(t.Context(), old) }},
	} {
		call := func() {
			if err := tt.call(); err != nil {
				t.Fatal(err)
			}
		}
		call() // opens the session
		if n := testing.AllocsPerRun(2000, call); n > tt.most && !racing {
			t.Errorf("%s: %v allocations, want %v at most", tt.code, n, tt.most)
		} else {
			t.Logf("%s: %v allocations", tt.code, n)
		}
	}
}

// TestHandoffAllocations limits the allocations of a handoff and its first call, in all three vats together.
func TestHandoffAllocations(t *testing.T) {
	const most = 240
	tr := newTrio(t)
	handoff := func() {
		if err := tr.fresh(context.Background()); err != nil {
			t.Fatal(err)
		}
	}
	handoff() // opens the sessions
	if n := testing.AllocsPerRun(500, handoff); n > most && !racing {
		t.Errorf("%v allocations, want %v at most", n, most)
	} else {
		t.Logf("%v allocations", n)
	}
}

// TestObjectMemory limits the memory of an idle actor. Protoactor and go-capnp use more than half of it.
func TestObjectMemory(t *testing.T) {
	const n = 5000
	v, kinds, err := systems.NewLocalObjects()
	if err != nil {
		t.Fatal(err)
	}
	defer kernel.Of(v).Abort()
	for _, kind := range kinds {
		most, isLimited := map[*systems.System]int{systems.VatworkActors: 1400, systems.VatworkCapnpGo: 1800}[kind.System]
		if !isLimited {
			continue
		}
		var before, after runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&before)
		all := make([]systems.Caller, n)
		for i := range all {
			if all[i], err = kind.New(); err != nil {
				t.Fatal(err)
			}
			defer all[i].Close()
		}
		runtime.GC()
		runtime.ReadMemStats(&after)
		if bytes := (int(after.HeapAlloc) - int(before.HeapAlloc)) / n; bytes > most && !racing {
			t.Errorf("%s: %d bytes, want %d at most", kind.System.Name, bytes, most)
		} else {
			t.Logf("%s: %d bytes", kind.System.Name, bytes)
		}
	}
}

func BenchmarkEcho(b *testing.B) {
	near, far := tcpPair(b)
	done := make(chan struct{})
	go func() {
		defer close(done)
		echo(far)
	}()
	frame := make([]byte, frameBytes)
	for b.Loop() {
		if _, err := near.Write(frame); err != nil {
			b.Fatal(err)
		}
		if _, err := io.ReadFull(near, frame); err != nil {
			b.Fatal(err)
		}
	}
	near.Close()
	<-done
}

func echo(c net.Conn) {
	defer c.Close()
	frame := make([]byte, frameBytes)
	for {
		if _, err := io.ReadFull(c, frame); err != nil {
			return
		}
		if _, err := c.Write(frame); err != nil {
			return
		}
	}
}

func BenchmarkCall(b *testing.B) {
	for _, name := range []string{"vatwork", "go-capnp"} {
		for _, callers := range []int{1, 64} {
			b.Run(fmt.Sprintf("%s/callers=%d", name, callers), func(b *testing.B) {
				c := greeters[name](b)
				if err := greet(b.Context(), c); err != nil { // opens the session before the clock starts
					b.Fatal(err)
				}
				b.ReportAllocs()
				b.ResetTimer()
				if err := together(b.N, callers, func() error { return greet(b.Context(), c) }); err != nil {
					b.Fatal(err)
				}
				b.StopTimer()
			})
		}
	}
}

func BenchmarkHandoff(b *testing.B) {
	for _, name := range []string{"fresh", "pipelined", "none"} {
		b.Run(name, func(b *testing.B) {
			tr := newTrio(b)
			b.ReportAllocs()
			for b.Loop() {
				if err := handoffs[name](tr, b.Context()); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
