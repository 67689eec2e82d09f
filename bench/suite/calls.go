package suite

import (
	"context"
	"fmt"
	"time"

	"github.com/vatwork/vatwork/bench/systems"
	"github.com/vatwork/vatwork/bench/wire"
	"github.com/vatwork/vatwork/vat/kernel"
)

// small is what a small call carries in each direction.
var small = make([]byte, 16)

// smallCall returns the operation that makes a small call.
func smallCall(c systems.Caller) func(context.Context) error {
	return func(ctx context.Context) error { return c.Echo(ctx, small) }
}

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
func setUpCalls(ctx context.Context, s *benchRun) {
	s.addMeteredCalls(ctx)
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
			c := s.connect(ctx, role{System: system.Name, Transport: at.transport}, at.processes)
			s.addCallers(c.subject, at.callers...)
			if at.transport == systems.TCP && at.processes == 2 {
				s.addComputing(ctx, c)
			}
			if at.processes == 1 {
				// With a single thread for Go code, no time is spent on waking other threads: this measures the system
				// alone.
				c.row.Case, c.procs = "GOMAXPROCS=1", 1
				s.addCallers(c.subject, 1)
			}
		}
	}
	s.addCpp(ctx, cppCalls{1, len(small), 0}, cppCalls{64, len(small), 0}, cppCalls{256, len(small), 0})
}

// computing is how long each call computes, and computingObjects the number of objects that share a connection.
const (
	computing        = 500 * time.Microsecond
	computingObjects = 4
)

// addComputing adds calls on objects that compute, with one call at a time on each. It skips systems without
// capabilities, because they have no objects.
func (s *benchRun) addComputing(ctx context.Context, c connection) {
	if _, ok := c.Caller.(systems.Object); !ok {
		return
	}
	free := make(chan systems.Object, computingObjects)
	for _, o := range s.hold(ctx, c, computingObjects) {
		free <- o
	}
	s.addCallers(c.doing("500 µs each", func(ctx context.Context) error {
		o := <-free
		defer func() { free <- o }()
		return o.Compute(ctx, computing)
	}), computingObjects)
}

// hold gets new objects from the host of c, and holds them until the end of the run.
func (s *benchRun) hold(ctx context.Context, c connection, n int) []systems.Object {
	return keep(s, must(systems.Hold(n, func() (systems.Object, error) { return c.Caller.(systems.Object).Get(ctx, wire.SourceNew) })))
}

// setUpData adds large calls and a stream.
func setUpData(ctx context.Context, s *benchRun) {
	const kib, pieces = 1 << 10, 32
	for _, transport := range []systems.Transport{systems.TCP, systems.TLS} {
		for _, system := range append(echoSystems(transport, 2), systems.VatworkInPlace) {
			c := s.connect(ctx, role{System: system.Name, Transport: transport}, 2)
			for _, size := range []int{64 * kib, 1024 * kib} {
				data := make([]byte, size)
				s.addCallers(c.doing(dataName(size, 0), func(ctx context.Context) error { return c.Echo(ctx, data) }), 1)
			}
			piece := make([]byte, 64*kib)
			s.addCallers(c.doing(dataName(len(piece), pieces), func(ctx context.Context) error { return c.Stream(ctx, piece, pieces) }), 1)
		}
	}
	s.addCpp(ctx, cppCalls{1, 64 * kib, 0}, cppCalls{1, 1024 * kib, 0}, cppCalls{1, 64 * kib, pieces})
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

// setUpLocal adds calls on objects of a vat, on a server of go-capnp, and on a queue that does only the minimum.
func setUpLocal(_ context.Context, s *benchRun) {
	for _, kind := range s.localObjects() {
		object := keep(s, must(kind.New()))
		s.addCallers(subject{row: Row{System: kind.System.Name, Transport: "none", Processes: 1}, usage: ownUsage, op: smallCall(object)}, 1, 64)
	}
}

// localObjects starts a vat, and returns the kinds of objects in this process.
func (s *benchRun) localObjects() []systems.LocalObject {
	v, kinds, err := systems.NewLocalObjects()
	check(err)
	s.atEnd(kernel.Of(v).Abort)
	return kinds
}
