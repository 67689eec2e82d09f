//go:build unix

package cluster_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/internal/base/epochfile"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/internal/testutil/townapi"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// childVariable is the environment variable that tells a process to run a node. Its value is a processConfig, as
// JSON.
const childVariable = "VATWORK_CLUSTER_TEST_NODE"

// processConfig has the settings of a node in a process of its own. The node prints a processInfo on standard
// output once it is ready. The node leaves the cluster when its standard input ends.
type (
	processConfig struct {
		Name   string
		Folder string // has the key and the epoch of the node
		Join   []string
	}
	processInfo struct {
		Gossip string
		Run    uint64
	}
)

func init() {
	cluster.AsChild(func() bool {
		text := os.Getenv(childVariable)
		if text == "" {
			return false
		}
		if err := serve(text); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return true
	})
}

// serve runs a node until standard input ends.
func serve(text string) error {
	slog.SetDefault(slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})))
	var o processConfig
	if err := json.Unmarshal([]byte(text), &o); err != nil {
		return err
	}
	key, err := transport.LoadIdentity(filepath.Join(o.Folder, o.Name+".pem"))
	if err != nil {
		return err
	}
	epoch, err := epochfile.Next(filepath.Join(o.Folder, o.Name+".epoch"))
	if err != nil {
		return err
	}
	ctx := context.Background()
	n, err := open(ctx, nodeConfig{name: o.Name, key: key, epoch: epoch, join: o.Join, pace: quick, log: slog.Default()})
	if err != nil {
		return err
	}
	if err := n.publish(ctx); err != nil {
		return err
	}
	if err := json.NewEncoder(os.Stdout).Encode(processInfo{n.member.GossipAddr(), epoch}); err != nil {
		return err
	}
	if _, err := io.Copy(io.Discard, os.Stdin); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	err = errors.Join(n.member.Leave(ctx), n.vat.Shutdown(ctx))
	n.registry.Close()
	return errors.Join(err, n.member.Close())
}

// A process runs a node outside the process of the test.
type process struct {
	processInfo
	name  string
	cmd   *exec.Cmd
	stdin io.Closer
	said  *tail
}

// tail keeps the last output of a process.
type tail struct {
	mu   sync.Mutex
	text []byte
}

func (l *tail) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text = append(l.text, p...)
	l.text = l.text[max(0, len(l.text)-4000):]
	return len(p), nil
}

func (l *tail) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return string(l.text)
}

// A processCluster has a node in this process, and others in processes of their own.
type processCluster struct {
	*testing.T
	folder    string
	local     *testNode
	processes map[string]*process
}

func newProcessCluster(t *testing.T, names ...string) *processCluster {
	tc := newTestCluster(t, quick, nil)
	v := &processCluster{T: t, folder: t.TempDir(), local: tc.start("local"), processes: map[string]*process{}}
	t.Cleanup(v.end)
	for _, name := range names {
		v.spawn(name)
	}
	for _, name := range names {
		for _, who := range names {
			v.works(who, who, name)
		}
	}
	return v
}

// spawn starts a process. A second start uses the same key and other ports.
func (v *processCluster) spawn(name string) {
	v.Helper()
	o := processConfig{Name: name, Folder: v.folder, Join: []string{v.local.member.GossipAddr()}}
	text, err := json.Marshal(o)
	if err != nil {
		v.Fatal(err)
	}
	p := &process{name: name, cmd: exec.Command(os.Args[0]), said: &tail{}}
	p.cmd.Env, p.cmd.Stderr = append(os.Environ(), childVariable+"="+string(text)), p.said
	stdout, err := p.cmd.StdoutPipe()
	if err != nil {
		v.Fatal(err)
	}
	if p.stdin, err = p.cmd.StdinPipe(); err != nil {
		v.Fatal(err)
	}
	if err := p.cmd.Start(); err != nil {
		v.Fatal(err)
	}
	v.processes[name] = p
	line, err := bufio.NewReader(stdout).ReadBytes('\n')
	if err == nil {
		err = json.Unmarshal(line, &p.processInfo)
	}
	if err != nil {
		v.Fatalf("%s is not ready: %v\n%s", name, err, p.said)
	}
	v.local.knows(v.T, name)
}

func (v *processCluster) signal(name string, s syscall.Signal) {
	v.Helper()
	if err := v.processes[name].cmd.Process.Signal(s); err != nil {
		v.Fatal(err)
	}
}

// kill ends a process without Leave.
func (v *processCluster) kill(name string) {
	v.Helper()
	v.signal(name, syscall.SIGKILL)
	_ = v.processes[name].cmd.Wait()
	delete(v.processes, name)
}

// leave tells a node to leave the cluster, and waits for its process.
func (v *processCluster) leave(name string) {
	v.Helper()
	p := v.processes[name]
	delete(v.processes, name)
	p.stdin.Close()
	overdue := time.AfterFunc(patience, func() { p.cmd.Process.Signal(syscall.SIGQUIT) })
	defer overdue.Stop()
	if err := p.cmd.Wait(); err != nil {
		v.Errorf("%s left: %v\n%s", name, err, p.said)
	}
}

func (v *processCluster) end() {
	for _, p := range v.processes {
		_ = p.cmd.Process.Kill()
		_ = p.cmd.Wait()
		if v.Failed() {
			v.Logf("%s said: %s", p.name, p.said)
		}
	}
}

// errand makes the node called who look up the worker of host at the member called by, and call the worker.
func (v *processCluster) errand(ctx context.Context, who, by, host string, token uint64) (townapi.Receipt, error) {
	if who == v.local.name {
		return v.local.errand(ctx, by, host+"/worker", token)
	}
	return v.local.send(ctx, who, by, host+"/worker", token)
}

// works runs errands until the current run of host does one.
func (v *processCluster) works(who, by, host string) {
	v.Helper()
	eventually(v.T, fmt.Sprintf("%s has work done by %s, found at %s", who, host, by), func(ctx context.Context) error {
		got, err := v.errand(ctx, who, by, host, 1)
		if p := v.processes[host]; err == nil && p != nil && got.Run != p.Run {
			return fmt.Errorf("run %d did it, want %d", got.Run, p.Run)
		}
		return err
	})
}

// TestKilledProcess kills a node. Calls to it fail with an error that names it, and all others succeed. After a
// restart at another address, calls reach it again.
func TestKilledProcess(t *testing.T) {
	longtests.Extra(t)
	t.Parallel()
	v := newProcessCluster(t, "alice", "bob", "carol")
	v.works("alice", "bob", "carol")
	done := make(chan outcome, 1)
	sent := make(chan struct{})
	go func() {
		got, err := v.local.with(t.Context(), "bob", "carol/worker", func(found ref.Ref) (townapi.Receipt, error) {
			worker := townapi.Worker{Ref: found}
			var receipt townapi.Receipt
			wait := vat.Start(t.Context(), func(ctx context.Context) (err error) {
				receipt, err = worker.Hold(ctx, 0)
				return err
			})
			// Calls arrive in order, so Hold has arrived when Tally returns.
			if _, _, err := worker.Tally(t.Context()); err != nil {
				t.Errorf("carol before she was killed: %v", err)
			}
			close(sent)
			err := wait()
			return receipt, err
		})
		done <- outcome{got, err}
	}()
	<-sent
	v.kill("carol")
	lost(t, done)
	for _, who := range []string{"local", "alice"} {
		if _, err := v.errand(t.Context(), who, "bob", "carol", 1); err == nil || !strings.Contains(err.Error(), "carol") {
			t.Errorf("an errand of %s to carol, who is dead: %v", who, err)
		}
		v.works(who, "bob", "alice")
	}
	v.local.misses(t, "carol")
	v.spawn("carol")
	for _, who := range []string{"local", "alice", "bob"} {
		v.works(who, "bob", "carol")
		v.works("carol", who, "bob")
	}
	v.leave("bob")
	v.local.misses(t, "bob")
	v.works("alice", "carol", "local")
}
