//go:build unix

package index_test

import (
	"bufio"
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/internal/testutil/pg"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/saved/postgres"
	"github.com/vatwork/vatwork/vat"
)

// A fleet runs hosts as processes, on PostgreSQL.
type fleet struct {
	*testing.T
	server  *pg.Server
	folder  string
	reader  *program // on a node that hosts nothing
	running map[string]*process
	builds  atomic.Int64 // that the hosts have logged
}

type process struct {
	*exec.Cmd
	input   io.Closer
	output  *bufio.Reader
	version int
}

func newFleet(t *testing.T) *fleet {
	longtests.Only(t)
	f := &fleet{T: t, server: startServer(t), running: map[string]*process{}}
	f.reader = newProgram(nodetest.New(t).Start("reader", func(c *vatwork.Config) { f.folder = filepath.Dir(c.GossipKey) }), 1, byTag)
	return f
}

// Write receives the hosts' logs.
func (f *fleet) Write(b []byte) (int, error) {
	f.builds.Add(int64(bytes.Count(b, []byte("built indexes"))))
	return f.Output().Write(b)
}

func (f *fleet) stop(host string) {
	if old := f.running[host]; old != nil {
		old.input.Close()
		_ = old.Wait() // It may have been killed.
	}
	delete(f.running, host)
}

func (f *fleet) start(host string, version int) {
	cmd := exec.CommandContext(f.Context(), os.Args[0], "-test.run=^TestProcesses$")
	cmd.Env = append(os.Environ(), "INDEX_HOST="+filepath.Join(f.folder, host), "INDEX_VERSION="+strconv.Itoa(version),
		"INDEX_JOIN="+f.reader.node.Member().GossipAddr(), "INDEX_DATABASE="+f.server.Address())
	cmd.Stderr = f
	input, err := cmd.StdinPipe()
	check(f, err)
	output, err := cmd.StdoutPipe()
	check(f, err)
	check(f, cmd.Start())
	f.Cleanup(func() { _ = cmd.Wait() })
	f.running[host] = &process{cmd, input, bufio.NewReader(output), version}
}

func (f *fleet) awaitServing(host string) {
	if line, err := f.running[host].output.ReadString('\n'); line != "serving\n" {
		f.Fatalf("host %s prints %q: %v", host, line, err)
	}
}

func (f *fleet) deploy(host string, version int) {
	f.stop(host)
	f.start(host, version)
	f.awaitServing(host)
}

// TestProcesses is TestChaos with PostgreSQL and real processes, which are killed.
func TestProcesses(t *testing.T) {
	if os.Getenv("INDEX_HOST") != "" {
		runHost(t)
		return
	}
	f := newFleet(t)
	c := &campaign{reader: f.reader, random: rand.New(rand.NewPCG(1, 1)), pause: 400 * time.Millisecond, deploy: f.deploy}
	c.disturb = func() {
		time.Sleep(3 * time.Second)
		host := hosts[c.random.IntN(len(hosts))]
		check(t, f.running[host].Process.Kill())
		time.Sleep(2 * time.Second)
		c.deploy(host, f.running[host].version)
		check(t, f.server.Crash())
		check(t, f.server.Start())
	}
	for _, host := range hosts {
		c.deploy(host, 0)
	}
	c.run(t)
}

var rateFlag = flag.Int("rate", 200, "queries per second in TestRestartsUnderLoad")

// A load makes queries at a steady rate, and a quarter as many writes, whether or not earlier ones have returned.
type load struct {
	mu        sync.Mutex
	available time.Time // since when a query can have been answered; in the future during an outage
	queries   int
	slowest   time.Duration
}

func (l *load) run(ctx context.Context, t *testing.T, p *program) {
	var calls sync.WaitGroup
	defer calls.Wait()
	for i, began := 0, time.Now(); ctx.Err() == nil; i++ {
		time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / time.Duration(*rateFlag))))
		calls.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
			defer cancel()
			if i%4 == 0 { // Some phases make writes fail.
				calls.Go(func() { _, _ = p.user(fmt.Sprint(rand.N(*objectsFlag))).Say(t.Context(), "set "+randomTag()) })
			}
			began := time.Now()
			if rows, err := p.find(ctx, saved.Query{From: saved.IndexKey{min(randomTag(), "9")}, Limit: 20}); err != nil || len(rows) != 20 {
				t.Errorf("a query returns %d rows: %v", len(rows), err)
			}
			l.mu.Lock()
			defer l.mu.Unlock()
			l.queries, l.slowest = l.queries+1, max(l.slowest, min(time.Since(began), time.Since(l.available)))
		})
	}
}

// outage runs f, during which no query can be answered. That time doesn't count as their delay.
func (l *load) outage(f func()) {
	set := func(available time.Time) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.available = available
	}
	set(time.Now().Add(time.Hour))
	f()
	set(time.Now())
}

// TestRestartsUnderLoad shows that deployments and maintenance fail no query and cause no build. It logs the slowest queries.
func TestRestartsUnderLoad(t *testing.T) {
	f := newFleet(t)
	admin := openPool(t, "postgres", f.server.Address())
	fill(t, postgres.New(admin, postgres.Options{Takeover: time.Minute}))
	for _, host := range hosts {
		f.deploy(host, 1)
	}
	_, err := f.reader.find(t.Context(), saved.Query{Limit: 1})
	check(t, err)
	execute(t, admin, `VACUUM ANALYZE`, `CHECKPOINT`)
	time.Sleep(time.Second) // The last builder logs its end.

	var l load
	var running sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer running.Wait()
	defer stop()
	running.Go(func() { l.run(ctx, t, f.reader) })
	phase := func(name string, disturb func()) {
		f.builds.Store(0)
		disturb()
		time.Sleep(5 * time.Second)
		check(t, vat.Retry(ctx, func() error { _, err := f.reader.user("0").Say(ctx, "set 0"); return err }))
		l.mu.Lock()
		defer l.mu.Unlock()
		t.Logf("%s: the slowest of %d queries took %v", name, l.queries, l.slowest.Round(time.Millisecond))
		if l.queries, l.slowest = 0, 0; f.builds.Load() > 0 {
			t.Errorf("%s: the hosts have built indexes", name)
		}
	}
	phase("undisturbed", func() {})
	phase("two rolling restarts", func() {
		for i := range 2 * len(hosts) {
			f.deploy(hosts[i%len(hosts)], 1)
		}
	})
	phase("a joint start", func() {
		l.outage(func() {
			for _, host := range hosts {
				f.running[host].input.Close()
			}
			for _, host := range hosts {
				f.stop(host)
			}
			for _, host := range hosts {
				f.start(host, 1)
			}
			f.awaitServing(hosts[0])
		})
	})
	phase("refused writes, with a restart", func() {
		execute(t, admin, `ALTER TABLE vatwork_entries ADD CONSTRAINT refused CHECK (false) NOT VALID`)
		time.Sleep(2 * time.Second)
		f.deploy(hosts[1], 1)
		execute(t, admin, `ALTER TABLE vatwork_entries DROP CONSTRAINT refused`)
	})
	phase("VACUUM FULL", func() { l.outage(func() { execute(t, admin, `VACUUM FULL vatwork_stores, vatwork_entries`) }) })
	phase("a restart of PostgreSQL", func() {
		l.outage(func() {
			f.server.Stop()
			check(t, f.server.Start())
		})
	})
	phase("a killed host", func() {
		check(t, f.running[hosts[2]].Process.Kill())
		time.Sleep(3 * time.Second)
		f.deploy(hosts[2], 1)
	})
}

// runHost serves users until its standard input is closed.
func runHost(t *testing.T) {
	data := os.Getenv("INDEX_HOST")
	version, err := strconv.Atoi(os.Getenv("INDEX_VERSION"))
	check(t, err)
	node, err := vatwork.Start(t.Context(), vatwork.Config{
		Name: filepath.Base(data), Data: data, GossipKey: filepath.Join(filepath.Dir(data), "gossip.key"), Join: []string{os.Getenv("INDEX_JOIN")},
	})
	check(t, err)
	defer node.Close()
	db := postgres.New(openPool(t, "postgres", os.Getenv("INDEX_DATABASE")), postgres.Options{})
	_, err = saved.Serve(t.Context(), node, saved.ServeOptions{Shared: db}, newProgram(node, version, releases[version]).kind)
	check(t, err)
	fmt.Println("serving")
	_, _ = io.Copy(io.Discard, os.Stdin)
}
