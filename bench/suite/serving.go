package suite

import (
	"context"
	"encoding/json"
	"time"

	"github.com/vatwork/vatwork/bench/serving"
	"github.com/vatwork/vatwork/bench/systems"
	"github.com/vatwork/vatwork/internal/subprocess"
)

// setUpServing starts the processes of package serving for each system, and adds a subject for each load.
func setUpServing(_ context.Context, s *benchRun) {
	for _, system := range []*systems.System{systems.VatworkCluster, systems.GRPC} {
		var peers []*process
		r := role{System: system.Name, Size: s.cfg.Many}
		for _, r.Serves = range serving.Roles {
			p := must(startProcess(subprocess.Again(peerCommand, string(must(json.Marshal(r))))))
			s.atEnd(p.Close)
			peers, r.Host = append(peers, p), p.addr
		}
		loads, client := serving.Loads(s.cfg.Many), peers[len(peers)-1]
		must(client.ask(order{1})) // opens all connections
		for i, l := range loads {
			row := Row{System: system.Name, Transport: "tls", Mode: mode(l.Callers), Case: l.Name, Processes: len(peers), ComparesCPU: !l.IsBulk}
			s.add(subject{row: row, per: l.Units, whole: func(context.Context) (r round, err error) {
				err = try(func() {
					before, start := totalOf(peers), time.Now()
					must(client.ask(order{i}))
					wall := time.Since(start)
					r = round{Usage: totalOf(peers).Usage.minus(before.Usage), Wall: wall, Latencies: []time.Duration{wall}}
				})
				return r, err
			}})
		}
	}
}

// A servingPeer runs the load whose index is the first number of the order.
type servingPeer struct {
	serving.Part
	size int
}

func (p servingPeer) call(o order) (round, error) {
	return round{}, p.Run(context.Background(), serving.Loads(p.size)[o[0]])
}
