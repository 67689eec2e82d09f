package suite

import (
	"context"
	"fmt"
	"time"

	"github.com/vatwork/vatwork/bench/systems"
)

// small is what a small call carries in each direction.
var small = make([]byte, 16)

// echoSystems returns the systems of the benches calls and data. Over TCP between processes, they include Vatwork's
// other kinds of objects and generated code.
func echoSystems(over systems.Transport, processes int) []*systems.System {
	others := []*systems.System{systems.GoCapnp, systems.GRPC, systems.Raw}
	if over == systems.TCP && processes > 1 {
		return append([]*systems.System{systems.Vatwork, systems.VatworkActors, systems.VatworkCapnpGo}, others...)
	}
	return append([]*systems.System{systems.Vatwork}, others...)
}

// setUpCalls adds small calls of each system over each transport.
func setUpCalls(ctx context.Context, s *benchRun) error {
	for _, at := range []struct {
		transport systems.Transport
		processes int
		callers   []int
	}{
		{systems.TCP, 2, []int{1, 64, 256}},
		{systems.TLS, 2, []int{1, 64}},
		{systems.Unix, 2, []int{1, 64}},
		{systems.TCP, 1, []int{1, 64}},
	} {
		for _, system := range echoSystems(at.transport, at.processes) {
			c, err := s.connect(ctx, Role{System: system.Name, Transport: at.transport}, at.processes)
			if err != nil {
				return err
			}
			s.addCallers(c.subject, at.callers...)
			if at.transport == systems.TCP && at.processes == 2 {
				if err := s.addComputing(ctx, c); err != nil {
					return err
				}
			}
			if at.processes == 1 {
				// With a single thread for Go code, no time is spent on waking other threads: this measures the system
				// alone.
				c.row.Case, c.procs = "GOMAXPROCS=1", 1
				s.addCallers(c.subject, 1)
			}
		}
	}
	return s.addCpp(ctx, cppCalls{1, len(small), 0}, cppCalls{64, len(small), 0}, cppCalls{256, len(small), 0})
}

// computing is how long each call computes, and computingObjects the number of objects that share a connection.
const (
	computing        = 500 * time.Microsecond
	computingObjects = 4
)

// addComputing adds calls on objects that compute, with one call at a time on each. It skips systems without
// capabilities, because they have no objects.
func (s *benchRun) addComputing(ctx context.Context, c connection) error {
	if _, ok := c.Caller.(systems.Object); !ok {
		return nil
	}
	objects, err := s.hold(ctx, c, computingObjects)
	if err != nil {
		return err
	}
	free := make(chan systems.Object, len(objects))
	for _, o := range objects {
		free <- o
	}
	s.addCallers(c.doing("500 µs each", func(ctx context.Context) error {
		o := <-free
		defer func() { free <- o }()
		return o.Compute(ctx, computing)
	}), len(objects))
	return nil
}

// setUpData adds large calls and a stream.
func setUpData(ctx context.Context, s *benchRun) error {
	const kib, pieces = 1 << 10, 32
	for _, transport := range []systems.Transport{systems.TCP, systems.TLS} {
		for _, system := range append(echoSystems(transport, 2), systems.VatworkInPlace) {
			c, err := s.connect(ctx, Role{System: system.Name, Transport: transport}, 2)
			if err != nil {
				return err
			}
			for _, size := range []int{64 * kib, 1024 * kib} {
				data := make([]byte, size)
				s.addCallers(c.doing(dataName(size, 0), func(ctx context.Context) error { return c.Echo(ctx, data) }), 1)
			}
			piece := make([]byte, 64*kib)
			s.addCallers(c.doing(dataName(len(piece), pieces), func(ctx context.Context) error { return c.Stream(ctx, piece, pieces) }), 1)
		}
	}
	return s.addCpp(ctx, cppCalls{1, 64 * kib, 0}, cppCalls{1, 1024 * kib, 0}, cppCalls{1, 64 * kib, pieces})
}

// dataName is the Row.Case for calls with so many bytes, or for a stream if pieces is not 0.
func dataName(size, pieces int) string {
	switch {
	case size < 1<<10:
		return fmt.Sprintf("%d bytes", size)
	case pieces == 0:
		return fmt.Sprintf("%d KiB", size>>10)
	}
	return fmt.Sprintf("stream of %d pieces of %d KiB", pieces, size>>10)
}
