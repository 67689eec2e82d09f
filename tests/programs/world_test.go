package programs

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"runtime/pprof"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

var playFlag = flag.String("play", "", "for TestCompare's child processes: play the plan on stdin, and write the result to this `file`")

// TestPlay is one run of one plan. It exits without stopping the nodes, which may still have minutes of work.
func TestPlay(t *testing.T) {
	if *playFlag == "" {
		return
	}
	var p plan
	if err := json.NewDecoder(os.Stdin).Decode(&p); err != nil {
		t.Fatal(err)
	}
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		w := &world{plan: p, sim: sim, result: result{Measures: map[string]float64{}}}
		text, err := json.Marshal(w.play(t))
		if err == nil {
			err = os.WriteFile(*playFlag, text, 0o600)
		}
		if err != nil {
			t.Error(err)
		}
		if t.Failed() {
			os.Exit(1)
		}
		pprof.StopCPUProfile() // for -test.cpuprofile
		os.Exit(0)
	})
}

// A world plays a plan. Hosts serve its durable objects from the shared database. The front end, which never stops,
// starts the jobs, and has a store of its own.
type world struct {
	plan
	sim   *nodetest.Simulation
	front *vatwork.Node
	began time.Time

	forVisitor vat.Topic[int64] // gets a value whenever the ticker publishes one

	// These are for TestBystander.
	over     chan struct{}                 // ends the methods that hang
	addIndex func(*saved.PlainKind[State]) // to the hosts' workers

	mu        sync.Mutex // guards the fields below
	items     [][]item   // by job
	open      int        // items and other tasks that aren't done
	crashed   *vatwork.Node
	lastValue time.Time // when a subscriber last got one
	result
}

func (w *world) locked(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func (w *world) noteLocked(format string, args ...any) {
	w.Notes = append(w.Notes, fmt.Sprintf("%.1f s: %.400s", time.Since(w.began).Seconds(), fmt.Sprintf(format, args...)))
}

// add adds to a measure.
func (w *world) add(measure string, n int) { w.locked(func() { w.Measures[measure] += float64(n) }) }

// observe keeps the longest duration as a measure.
func (w *world) observe(measure string, d time.Duration) {
	w.locked(func() { w.Measures[measure] = max(w.Measures[measure], d.Seconds()) })
}

// count counts errors as a measure, and notes the first one.
func (w *world) count(measure string, err error) {
	w.locked(func() {
		n := w.Measures[measure]
		if err != nil {
			n++
		}
		if err != nil && n == 1 {
			w.noteLocked("the first of %s: %v", measure, err)
		}
		w.Measures[measure] = n
	})
}

// deploy starts the nodes.
func (w *world) deploy() {
	w.makeItems()
	for i := range w.Nodes {
		w.deployHost(i)
	}
	w.sim.Deploy("front", func(ctx context.Context, node *vatwork.Node) error {
		if err := vatwork.Publish(ctx, node, "ledger", NewLedger(ledger{})); err != nil {
			return err
		}
		_, err := saved.Serve(ctx, node, saved.ServeOptions{}, w.workers("file", node))
		return err
	}, w.configure)
	time.Sleep(4 * time.Second)
	w.locked(func() { w.front, w.began = w.sim.Node("front"), time.Now() })
}

// play runs the plan until its jobs are done or far too late.
func (w *world) play(t *testing.T) result {
	w.deploy()
	w.startJobs(t)
	w.startTopic()
	w.startOrders()
	time.Sleep(w.At)
	w.happen()
	for !w.isDone() && time.Since(w.began) < w.Patience {
		time.Sleep(250 * time.Millisecond)
	}

	w.mu.Lock() // for good, so that the result no longer changes
	w.noteLocked("the end, with %d items left", w.open)
	w.measureJobsLocked()
	return w.result
}

func (w *world) isDone() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.open == 0 && time.Since(w.lastValue) > w.Pace+time.Second
}

// hostName includes the seed, because the name decides which shards a node gets.
func (w *world) hostName(i int) string { return fmt.Sprintf("n%d-%d", i, w.Seed) }

func (w *world) deployHost(i int) {
	w.sim.Deploy(w.hostName(i), func(ctx context.Context, node *vatwork.Node) error {
		options := saved.ServeOptions{Shared: w.sim.Database(node), MaxActive: w.MaxActive}
		workers := w.workers("shared", node)
		if w.addIndex != nil {
			w.addIndex(workers)
		}
		if _, err := saved.Serve(ctx, node, options, workers, ledgers(), w.tickers()); err != nil {
			return err
		}
		if err := vatwork.Publish(ctx, node, "shop", NewCart(shop{w}), vatwork.InGroup()); err != nil {
			return err
		}
		if i == 0 && w.Publisher == "actor" {
			if err := w.publishTicker(ctx, node); err != nil {
				return err
			}
		}
		return w.spawnReporter(node)
	}, w.configure)
}

func (w *world) happen() {
	switch w.Event {
	case "join":
		w.deployHost(w.Nodes)
	case "stop":
		w.stop(w.hostName(0))
	case "crash":
		node := w.sim.Node(w.hostName(0))
		w.locked(func() { w.crashed = node })
		w.sim.Kill(node)
	case "deployment":
		for i := range w.Nodes {
			w.stop(w.hostName(i))
			w.sim.Restart(w.hostName(i))
			time.Sleep(w.Gap)
		}
	}
}

func (w *world) stop(name string) {
	if w.hasReporters() {
		w.add("reports.missed", 1) // until Shutdown has run
	}
	began := time.Now()
	err := w.sim.Node(name).Close()
	w.locked(func() { w.noteLocked("Close of %s took %v", name, time.Since(began)) })
	w.observe("cluster.close", time.Since(began))
	w.count("cluster.close-errors", err)
}
