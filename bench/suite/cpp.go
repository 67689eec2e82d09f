package suite

import (
	"context"
	"errors"
	"slices"

	"github.com/vatwork/vatwork/bench/cpp"
	"github.com/vatwork/vatwork/bench/systems"
)

// cppSystem is the name of the C++ library of Cap'n Proto in rows.
const cppSystem = "c++"

// cppCalls says what a row of the C++ library measures: calls with so many bytes, or streams if pieces is not 0.
type cppCalls struct{ callers, size, pieces int }

func (c cppCalls) row() Row {
	r := Row{System: cppSystem, Transport: string(systems.TCP), Mode: mode(c.callers), Processes: 2}
	if c.size != len(small) {
		r.Case = dataName(c.size, c.pieces)
	}
	return r
}

// addCpp adds rows of the C++ library, between two processes over TCP. If the library is missing, it prints what to install.
func (s *benchRun) addCpp(ctx context.Context, all ...cppCalls) {
	if !slices.ContainsFunc(all, func(c cppCalls) bool { return s.selects(c.row()) }) {
		return // without compiling anything
	}
	program, err := cpp.Build(ctx, "echo")
	if errors.Is(err, cpp.ErrMissing) {
		s.report("%v", err)
		return
	}
	check(err)
	server := s.start(program, "serve")
	client := s.start(program, "call", server.addr)
	for _, c := range all {
		s.add(subject{row: c.row(), usage: server.usage, elsewhere: client.calls(c.callers, c.size, c.pieces)})
	}
}

// hasCppHandoffs reports whether the C++ library can do handoffs. If not, it prints what to install.
func (s *benchRun) hasCppHandoffs(ctx context.Context) bool {
	has := cpp.HasHandoffs(ctx)
	if !has {
		s.report("to measure handoffs of the C++ library of Cap'n Proto, build its version 2: see bench/README.md")
	}
	return has
}

// addCppHandoffs adds handoffs of the C++ library, if it can do them.
func (s *benchRun) addCppHandoffs(ctx context.Context) {
	row := func(callers int) Row {
		return Row{System: cppSystem, Transport: string(systems.TCP), Mode: mode(callers), Case: "handoff", Processes: 3}
	}
	if !s.selects(row(1)) && !s.selects(row(64)) || !s.hasCppHandoffs(ctx) {
		return
	}
	program := must(cpp.Build(ctx, "handoff"))
	host := s.start(program, "serve")
	broker := s.start(program, "serve", host.addr)
	alice := s.start(program, "call", broker.addr)
	stock := func(ctx context.Context, n int) error {
		_, err := alice.calls(0, 0, 0)(ctx, 0, n) // An order without callers fills the stock.
		return err
	}
	for _, callers := range []int{1, 64} {
		s.add(subject{row: row(callers), usage: usageOf(host, broker), elsewhere: alice.calls(callers, len(small), 0), before: stock, slice: 1000})
	}
}
