//go:build linux

package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/control/benchmark"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/vat"
)

func require(t *testing.T, err error) {
	if t.Helper(); err != nil {
		t.Fatal(err)
	}
}

// roleVariable has the arguments of a process that a test has started.
const roleVariable = "VATWORK_TEST_ROLE"

// startIn starts cmd in a namespace, and kills it at the end of the test.
func startIn(t *testing.T, host namespace, cmd *exec.Cmd) *exec.Cmd {
	require(t, host.do(cmd.Start))
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // It may have ended.
		_ = cmd.Wait()
	})
	return cmd
}

// roleCommand returns a command that runs the same test again, which gets args from roleArguments.
func roleCommand(t *testing.T, args ...string) *exec.Cmd {
	self, err := os.Executable()
	require(t, err)
	name, _, _ := strings.Cut(t.Name(), "/")
	cmd := exec.Command(self, "-test.run", "^"+name+"$")
	cmd.Env, cmd.Stdout = append(os.Environ(), roleVariable+"="+strings.Join(args, "\n")), t.Output()
	return cmd
}

// roleArguments returns the arguments of roleCommand, or nil in the process of the test itself.
func roleArguments() []string {
	if os.Getenv(roleVariable) == "" {
		return nil
	}
	return strings.Split(os.Getenv(roleVariable), "\n")
}

// newClusterFolder returns a folder with the gossip key "key", whose path is short enough for sockets.
func newClusterFolder(t *testing.T) string {
	folder, err := os.MkdirTemp("", "vw")
	require(t, err)
	t.Cleanup(func() { os.RemoveAll(folder) })
	require(t, os.WriteFile(folder+"/key", []byte(strings.Repeat("A", 42)+"E="), 0o600))
	return folder
}

func startMember(t *testing.T, folder, name string, join ...string) *vatwork.Node {
	n, err := vatwork.Start(t.Context(), vatwork.Config{Name: name, Data: filepath.Join(folder, name), GossipKey: folder + "/key", Join: join})
	require(t, err)
	t.Cleanup(func() { n.Close() })
	return n
}

// A restockingBroker hands out a new object of the host for each call.
type restockingBroker struct {
	benchmark.BrokerServer
	host benchmark.Member
}

func (b restockingBroker) Get(ctx context.Context) (benchmark.Target, uint32, error) {
	vat.Go(ctx)
	x := b.host.NewTarget(ctx)
	return x, 0, x.Resolve(ctx)
}

// serveBroker serves a restockingBroker until SIGTERM.
func serveBroker(t *testing.T, args []string) {
	ctx, stop := signal.NotifyContext(t.Context(), syscall.SIGTERM)
	defer stop()
	n := startMember(t, args[0], "bob", args[1:]...)
	require(t, vatwork.Publish(ctx, n, "broker", benchmark.NewBroker(restockingBroker{host: vatwork.Find[benchmark.Member](n, "host")})))
	require(t, n.Run(ctx))
}

// TestHostsBrokerRestart restarts a broker that has handed out 100,000 references, none of which was called.
func TestHostsBrokerRestart(t *testing.T) {
	longtests.Only(t)
	if args := roleArguments(); args != nil {
		serveBroker(t, args)
		return
	}
	folder := newClusterFolder(t)
	carol := startMember(t, folder, "carol")
	alice := startMember(t, folder, "alice", carol.Member().GossipAddr())
	require(t, vatwork.Publish(t.Context(), carol, "host", benchmark.NewMember(benchmark.Helper{IsMember: func() bool { return true }})))
	broker := vatwork.Find[benchmark.Broker](alice, "broker")
	startBob := func() *exec.Cmd {
		bob := startIn(t, namespace{}, roleCommand(t, folder, carol.Member().GossipAddr(), alice.Member().GossipAddr()))
		for _, err := fetchOne(t, broker); err != nil; _, err = fetchOne(t, broker) {
			time.Sleep(100 * time.Millisecond)
		}
		return bob
	}
	bob := startBob()
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		began, before := time.Now(), alice.Vat().Handoffs()
		all := fetchUncalled(t, broker, 100_000)
		t.Logf("%d references were handed out in %v", len(all), time.Since(began).Round(time.Millisecond))
		if signal == syscall.SIGKILL {
			time.Sleep(time.Second)
		}
		require(t, bob.Process.Signal(signal))
		if err := bob.Wait(); signal == syscall.SIGTERM && err != nil {
			t.Errorf("the broker has ended with %v", err)
		}
		bob = startBob()
		for i, x := range all {
			if _, err := x.Echo(t.Context(), nil); err != nil {
				t.Fatalf("after %v, reference %d fails: %v; Handoffs() = %+v, and before %+v", signal, i, err, alice.Vat().Handoffs(), before)
			}
			x.Release()
		}
	}
}

func fetchOne(t *testing.T, broker benchmark.Broker) (benchmark.Target, error) {
	x, wait := broker.Get(t.Context())
	_, err := wait()
	return x, err
}

// fetchUncalled returns n references from broker, when all of them have arrived. It neither calls nor resolves them.
func fetchUncalled(t *testing.T, broker benchmark.Broker, n int) []benchmark.Target {
	const callers = 100
	all := make([]benchmark.Target, n)
	var running sync.WaitGroup
	for first := range callers {
		running.Go(func() {
			for i := first; i < n; i += callers {
				var err error
				if all[i], err = fetchOne(t, broker); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	running.Wait()
	return all
}

// TestHostsHandoffBenchmark runs vatnode bench handoff across three network namespaces, and logs its figures.
func TestHostsHandoffBenchmark(t *testing.T) {
	longtests.Only(t)
	if os.Geteuid() != 0 {
		runAsRoot(t)
		return
	}
	vatnode := filepath.Join(t.TempDir(), "vatnode")
	if out, err := exec.Command("go", "build", "-o", vatnode, "../../cmd/node").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Run("no delay", func(t *testing.T) {
		w, missing := findNetwork(t, 3)
		if missing != nil {
			t.Skip(missing)
		}
		benchmarkHandoffs(t, vatnode, w.hosts)
	})
	t.Run("40 ms", func(t *testing.T) {
		benchmarkHandoffs(t, vatnode, newDelayedHosts(t, 3, wire{roundTrip: 40 * time.Millisecond}))
	})
}

func benchmarkHandoffs(t *testing.T, vatnode string, hosts []namespace) {
	folder := newClusterFolder(t)
	for i, name := range []string{"alice", "bob", "carol"} {
		startIn(t, hosts[i], exec.Command(vatnode, "run", "--name", name, "--data", filepath.Join(folder, name), "--gossip-key", folder+"/key",
			"--listen", address(i)+":4000", "--gossip", address(i)+":7946", "--join", address(0)+":7946"))
	}
	for _, ping := range [][2]string{{"alice", "bob"}, {"alice", "carol"}, {"bob", "carol"}} {
		for exec.Command(vatnode, "ping", ping[1], "--data", filepath.Join(folder, ping[0])).Run() != nil {
			time.Sleep(100 * time.Millisecond)
		}
	}
	var log bytes.Buffer
	cmd := exec.Command(vatnode, "bench", "handoff", "--data", folder+"/alice", "--introducer", "bob", "--host", "carol", "--json")
	cmd.Stderr = &log
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %s", err, &log)
	}
	var result struct{ Rows []map[string]any }
	require(t, json.Unmarshal(out, &result))
	if len(result.Rows) != 10 {
		t.Errorf("the command prints %s", out)
	}
	for _, r := range result.Rows {
		t.Logf("%-15s %2.0f at a time: %6.0f per second, p50 %6.0f µs, p99 %6.0f µs", r["operation"], r["callers"], r["per_s"], r["p50_us"], r["p99_us"])
	}
}
