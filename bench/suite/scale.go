package suite

import (
	"context"
	"fmt"
	"slices"

	"github.com/vatwork/vatwork/bench/systems"
)

// How many exports there are per session and per vat.
const (
	exportsPerSession = 100
	exportsPerVat     = 2_000
)

// leastVats is the minimum number of vats in a handoff.
const leastVats = 3

// setUpScale measures the memory of idle things, and adds calls with many exports, many sessions and many vats.
func setUpScale(ctx context.Context, s *benchRun) {
	for _, kind := range s.localObjects() {
		if kind.System != systems.Raw && kind.System != systems.VatworkCapnpGo { // Hosts have no such objects.
			s.measureIdle(ctx, kind, max(s.cfg.Many/4, 1))
		}
	}
	compared := []*systems.System{systems.Vatwork, systems.GoCapnp}
	for _, exports := range slices.Compact([]int{1, min(1_000, s.cfg.Many), s.cfg.Many}) {
		for _, system := range compared {
			s.addExports(ctx, system, exports)
		}
	}
	for _, system := range compared {
		s.addSessions(ctx, system, max(s.cfg.Many/exportsPerSession, 1))
	}
	vats := max(s.cfg.Many/exportsPerVat, leastVats)
	for _, n := range slices.Compact([]int{leastVats, min(10, vats), vats}) {
		s.addVats(ctx, n)
	}
	s.addFloor(ctx, 2, exportsCase(1))
}

func exportsCase(n int) string { return fmt.Sprintf("a call, %d exports", n) }

// addExports adds calls to a host that exports n capabilities to the caller.
func (s *benchRun) addExports(ctx context.Context, system *systems.System, n int) {
	s.report("%s with %d exports", system.Name, n)
	c := s.connect(ctx, overTCP(system), 2)
	s.hold(ctx, c, n-1) // the bootstrap is the first export
	s.addCallers(c.doing(exportsCase(n), c.op), 1, 64)
}

// addSessions measures the memory of each session at a host with n idle sessions, and adds calls to that host.
func (s *benchRun) addSessions(ctx context.Context, system *systems.System, n int) {
	s.report("%s with %d sessions", system.Name, n)
	c := s.connect(ctx, overTCP(system), 3)
	idle := role{System: system.Name, Transport: systems.TCP, Host: c.peer.addr, Idle: n}
	s.addMemory(system.Name, "a session", "tcp", 3, n, growth(c.peer.memory, func() { s.peer(idle, 3) }))
	s.addCallers(c.doing(fmt.Sprintf("a call, %d sessions", n+1), c.op), 1, 64)
}

// addVats adds handoffs among n vats.
func (s *benchRun) addVats(ctx context.Context, n int) {
	s.report("%d vats", n)
	m := keep(s, must(systems.NewMesh(ctx, n)))
	s.addCallers(subject{
		row:   Row{System: systems.Vatwork.Name, Transport: "tcp", Case: fmt.Sprintf("a handoff among %d vats", n), Processes: 1},
		usage: ownUsage, before: m.Stock, slice: 1000,
		op: func(ctx context.Context) error { return m.Handoff(ctx, small) },
	}, 1, 64)
}

// measureIdle measures n idle objects of a kind, n imports of such objects, and their exports without the objects behind them.
func (s *benchRun) measureIdle(ctx context.Context, kind systems.LocalObject, n int) {
	var local systems.Held[systems.Caller]
	objects := growth(ownMemory, func() {
		local = make(systems.Held[systems.Caller], n)
		for i := range local {
			local[i] = must(kind.New())
		}
	})
	check(local.Close())
	s.addMemory(kind.System.Name, "an object", "none", 1, n, objects)

	alone := keep(s, &benchRun{})
	c := alone.connect(ctx, overTCP(kind.System), 2)
	var imports int64
	exports := growth(c.peer.memory, func() {
		imports = growth(ownMemory, func() { alone.hold(ctx, c, n) })
	})
	check(alone.Close()) // Late releases would disturb the next measurement.
	s.addMemory(kind.System.Name, "an import", "tcp", 2, n, imports)
	s.addMemory(kind.System.Name, "an export", "tcp", 2, n, exports-objects)
}
