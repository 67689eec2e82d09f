package suite

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/vatwork/vatwork/bench/cpp"
	"github.com/vatwork/vatwork/bench/systems"
	"github.com/vatwork/vatwork/bench/wire"
)

// chainCases has the Row.Case for each way to run a chain. The second number of an order is its index.
var chainCases = []string{"pipelined", "waiting"}

// setUpChain adds the chain foo, bar and creek. Alice has a process of her own, too, so that her panic can't end the suite.
func setUpChain(ctx context.Context, s *benchRun) {
	s.addChains(systems.VatworkCluster.Name, systems.TLS, startGoChain)
	s.addChains(systems.Vatwork.Name, systems.TCP, startGoChain)
	for _, x := range s.chainSubjects(systems.GoCapnp.Name, systems.TCP) {
		// go-capnp sometimes panics on pipelined calls. Each row has its own processes, so that it counts only its own failures.
		s.addRestartable(x, startGoChain)
	}
	if len(s.chainSubjects(cppSystem, systems.TCP)) > 0 && s.hasCppHandoffs(ctx) {
		program := must(cpp.Build(ctx, "handoff"))
		s.addChains(cppSystem, systems.TCP, func(s *benchRun, _ Row) chainTrio {
			host := s.start(program, "serve")
			broker := s.start(program, "serve", host.addr)
			return chainTrio{host, broker, s.start(program, "chain", broker.addr)}
		})
	}
}

// A chainTrio has the three processes of a chain.
type chainTrio struct{ host, broker, alice *process }

// A chainStarter starts the processes for a row's system, and has s close them.
type chainStarter func(s *benchRun, r Row) chainTrio

func startGoChain(s *benchRun, r Row) chainTrio {
	start := func(host string, isAlice bool) *process {
		return s.peer(role{System: r.System, Transport: systems.Transport(r.Transport), Host: host, RunsChains: isAlice}, 3)
	}
	host := start("", false)
	broker := start(host.addr, false)
	return chainTrio{host, broker, start(broker.addr, true)}
}

// chainSubjects returns the selected subjects of a system, without processes.
func (s *benchRun) chainSubjects(system string, t systems.Transport) (all []*subject) {
	for _, what := range chainCases {
		for _, callers := range []int{1, 64} {
			r := Row{Bench: s.bench, System: system, Transport: string(t), Mode: mode(callers), Case: what, Processes: 3}
			if s.selects(r) {
				all = append(all, &subject{row: r, callers: callers})
			}
		}
	}
	return all
}

// serve makes t run the chains of x.
func (t chainTrio) serve(x *subject) {
	x.usage, x.elsewhere = usageOf(t.host, t.broker), t.alice.calls(x.callers, slices.Index(chainCases, x.row.Case), 0)
}

// addChains adds the selected subjects of a system, which share their processes.
func (s *benchRun) addChains(system string, transport systems.Transport, start chainStarter) {
	all := s.chainSubjects(system, transport)
	if len(all) == 0 {
		return
	}
	t := start(s, all[0].row)
	for _, x := range all {
		t.serve(x)
	}
	s.subjects = append(s.subjects, all...)
}

// addRestartable adds a subject that gets new processes after a failure.
func (s *benchRun) addRestartable(x *subject, start chainStarter) {
	own := new(benchRun)
	stop := func() error {
		_ = own.Close() // How a system that crashes ends says nothing about its rounds.
		return nil
	}
	s.atEnd(stop)
	x.restart = func() error {
		return errors.Join(stop(), try(func() { start(own, x.row).serve(x) }))
	}
	check(x.restart())
	s.subjects = append(s.subjects, x)
}

// A chainPeer is Alice's process.
type chainPeer struct {
	broker systems.Object
	host   systems.Object // Without it, her session with the host would be idle after each chain.
}

func dialChains(r role) (p chainPeer) {
	ctx, cancel := context.WithTimeout(context.Background(), replyTime)
	defer cancel()
	p.broker = must(systems.All[r.System].Dial(ctx, r.Transport, r.Host)).(systems.Object)
	p.host = must(p.broker.Get(ctx, wire.SourceHost))
	check(p.host.Echo(ctx, small))
	return p
}

func (p chainPeer) Close() error { return errors.Join(p.host.Close(), p.broker.Close()) }

func (p chainPeer) call(o order) (round, error) {
	waits := chainCases[o[1]] == "waiting"
	x := subject{callers: o[0], usage: ownUsage, op: func(ctx context.Context) error { return p.broker.Chain(ctx, waits) }}
	return x.runSlice(context.Background(), time.Duration(o[3]), o[4])
}
