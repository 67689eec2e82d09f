package suite

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/vatwork/vatwork/bench/workloads"
	"github.com/vatwork/vatwork/internal/subprocess"
)

// workloadTime is how long a workload may run. After that its process is killed, and its row fails.
const workloadTime = 5 * time.Minute

// addWorkloads adds a subject for each standard workload on an actor runtime.
func (s *benchRun) addWorkloads(system string) {
	for i, w := range workloads.All(s.cfg.Many) {
		row := Row{System: system, Transport: "none", Mode: "whole run", Case: w.Name, Processes: 1}
		if w.IsRemote {
			row.Transport, row.Processes = "tcp", 2
		}
		s.add(subject{row: row, per: w.Units, whole: func(ctx context.Context) (r round, err error) {
			err = try(func() { r = s.runWorkload(ctx, row, role{System: system, Workload: i + 1, Size: s.cfg.Many}) })
			return r, err
		}})
	}
}

// runWorkload runs a workload once, in new processes. It fails like a set-up.
func (s *benchRun) runWorkload(ctx context.Context, row Row, r role) round {
	var peers []*process
	for range row.Processes {
		p := must(startWithTimeout(subprocess.Again(peerCommand, string(must(json.Marshal(r)))), workloadTime))
		defer p.Kill()
		p.memory() // collects the garbage of the preparation
		peers, r.Host = append(peers, p), p.addr
	}
	endProfile := must(s.profile(row, peers))
	before, start := totalOf(peers), time.Now()
	var parts errgroup.Group
	for _, p := range peers {
		parts.Go(func() error {
			defer context.AfterFunc(ctx, func() { _ = p.Signal(os.Kill) })()
			_, err := p.ask(order{})
			return err
		})
	}
	check(errors.Join(parts.Wait(), context.Cause(ctx)))
	wall, after := time.Since(start), totalOf(peers)
	check(endProfile())
	return round{Usage: after.Usage.minus(before.Usage), Wall: wall, Latencies: []time.Duration{wall}, Peak: after.Peak}
}

// totalOf adds up the usage and the peak memory of processes. It fails like a set-up.
func totalOf(peers []*process) (sum round) {
	for _, p := range peers {
		now := must(p.ask(askUsage))
		sum.Usage, sum.Peak = sum.Usage.plus(now.Usage), sum.Peak+now.Peak
	}
	return sum
}

// A workloadPeer is a process that runs its part of a workload, whatever the order says.
type workloadPeer struct{ workloads.Part }

func (p workloadPeer) call(order) (round, error) { return round{}, p.Run() }
