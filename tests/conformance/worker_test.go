package conformance

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
	"github.com/vatwork/vatwork/vat/names"
)

// TestListeningClientAsHost runs the workloads with their receivers in a client that listens. The node "host" only hands
// them out, and the host's stop or crash hits the client.
func TestListeningClientAsHost(t *testing.T) {
	longtests.Slow(t)
	cells := workerCells()
	cells = append(thin(cells), cells[:longtests.Pick(0, 300)]...)
	inParallel(cells, func(cell set) {
		t.Run(strings.ReplaceAll(cell.String(), " ", ","), func(t *testing.T) {
			simulate(t, cell, false, func(w *world) { w.hasWorker = true })
		})
	})
}

// workerCells returns a fixed sample of the cells that apply. A client has no durable objects and no spare, and its
// objects don't come back after its end.
func workerCells() (cells []set) {
	const sampleSize = 2000
	impossible := durable | private | balanced | local | move | failback | partition | allStop
	random := rand.New(rand.NewPCG(1, 0))
	for len(cells) < sampleSize {
		var cell set
		for _, d := range dimensions {
			values := slices.Collect(d.except(impossible).values())
			cell |= values[random.IntN(len(values))]
		}
		if exclusion(cell) == "" && !cell.has(find, hostStops|crash) {
			cells = append(cells, cell)
		}
	}
	return cells
}

// register passes one of the worker's receivers to the node of r, and returns that node's reference.
func (w *world) register(r *run, name string) (api.Receiver, error) {
	directory := w.worker.Directory()
	defer directory.Release()
	if err := names.Publish(r.ctx, directory, "worker-"+name, r.receivers[name]); err != nil {
		return api.Receiver{}, err
	}
	return vatwork.Lookup[api.Receiver](r.ctx, r.node, "worker-"+name)
}

// connectToWorker opens the senders' session with the worker. While a handoff still dials its host, each reference accepts a
// default mailbox's worth of messages, whether that host is a node or a client. That is more than acceptLimit allows.
func (w *world) connectToWorker() {
	x := w.senders[0].front.Get(w.ctx, neighbor)
	defer x.Release()
	w.must(x.Resolve(w.ctx))
}
