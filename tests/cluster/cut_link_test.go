//go:build linux

package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/tests/links"
	"github.com/vatwork/vatwork/vat"
)

// The hosts of TestHostsCutLink.
const (
	aliceHost = iota // the caller
	bobHost          // the introducer
	carolHost        // has the jobs
)

// TestHostsCutLink drops the packets between Alice and Carol, while both reach Bob. Each kind of call is once the first after the
// cut, and all have to succeed, in order, before the link heals. The times are only logged.
func TestHostsCutLink(t *testing.T) {
	if args := roleArguments(); args != nil {
		playCutRole(t, args[0], args[1], args[2:])
		return
	}
	if !inFarmNamespace(t) {
		return
	}
	for _, way := range []string{"both", "to-carol", "to-alice"} {
		for _, first := range slices.Sorted(maps.Keys(detours)) {
			t.Run(way+","+first, func(t *testing.T) {
				t.Parallel()
				w, missing := findNetwork(t, 3)
				if missing != nil {
					t.Skip("skipped: ", missing)
				}
				folder := newClusterFolder(t)
				startIn(t, w.hosts[bobHost], roleCommand(t, "bob", folder))
				startIn(t, w.hosts[carolHost], roleCommand(t, "carol", folder))
				alice := roleCommand(t, "alice", folder, way, first)
				alice.ExtraFiles = []*os.File{w.hosts[carolHost].file}
				require(t, startIn(t, w.hosts[aliceHost], alice).Wait())
			})
		}
	}
}

func playCutRole(t *testing.T, name, folder string, args []string) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	at := address(map[string]int{"alice": aliceHost, "bob": bobHost, "carol": carolHost}[name])
	node, err := vatwork.Start(ctx, vatwork.Config{
		Name: name, Data: filepath.Join(folder, name), GossipKey: folder + "/key", LooseModes: true,
		Listen: at + ":7000", Gossip: at + ":7946", Join: []string{address(bobHost) + ":7946"},
	})
	require(t, err)
	defer node.Close()
	switch name {
	case "alice":
		callAcrossCut(ctx, t, node, args[0], args[1])
		return
	case "bob":
		factory := vatwork.Find[links.Job](node, "factory")
		require(t, vatwork.Ready(ctx, factory))
		require(t, vatwork.Publish(ctx, node, "desk", links.NewDesk(&cutDesk{factory: factory, jobs: map[string]links.Job{}})))
	case "carol":
		require(t, vatwork.Publish(ctx, node, "factory", links.NewJob(new(countingJob))))
	}
	<-ctx.Done()
}

// A countingJob fails unless the numbers of its calls are 1, 2, 3 and so on. So a lost, repeated or overtaken call fails all later ones.
type countingJob struct {
	last uint32
	err  error
}

func (j *countingJob) Add(_ context.Context, n uint32) error {
	if j.last++; n != j.last && j.err == nil {
		j.err = fmt.Errorf("call %d has run in place of call %d", n, j.last)
	}
	return j.err
}

func (j *countingJob) Run(ctx context.Context, n, _ uint32, _ []byte) error { return j.Add(ctx, n) }

func (j *countingJob) CallBack(ctx context.Context, n uint32, to links.Job) error {
	defer to.Release()
	return errors.Join(j.Add(ctx, n), to.Run(ctx, 1, 0, nil))
}

func (*countingJob) Spawn(ctx context.Context, _ uint32) (links.Job, error) {
	return vat.Give(ctx, links.NewJob(new(countingJob))), nil
}

// A cutDesk gets a new job from Carol for each name.
type cutDesk struct {
	links.DeskServer
	factory links.Job
	jobs    map[string]links.Job
}

func (d *cutDesk) Pick(ctx context.Context, name string) (links.Job, error) {
	if !d.jobs[name].IsValid() {
		d.jobs[name] = d.factory.Spawn(ctx, 0)
	}
	return d.jobs[name], d.jobs[name].Resolve(ctx)
}

func (d *cutDesk) Run(ctx context.Context, name string, n, _ uint32, _ []byte) error {
	j, err := d.Pick(ctx, name)
	if err != nil {
		return err
	}
	return j.Run(vat.Tail(ctx), n, 0, nil)
}

func (d *cutDesk) Spawn(ctx context.Context, name string, _ uint32) (links.Job, error) {
	j, err := d.Pick(ctx, name)
	if err != nil {
		return links.Job{}, err
	}
	return j.Spawn(vat.Tail(ctx), 0), nil
}

// detours are the kinds of calls that can go through Bob. Each uses a new job with the given name.
var detours = map[string]func(ctx context.Context, desk links.Desk, job string) error{
	"handoff": func(ctx context.Context, desk links.Desk, job string) error {
		j := desk.Pick(ctx, job)
		return errors.Join(j.Resolve(ctx), countUp(ctx, j))
	},
	"pipelined": func(ctx context.Context, desk links.Desk, job string) error {
		return countUp(ctx, desk.Pick(ctx, job))
	},
	"tail": func(ctx context.Context, desk links.Desk, job string) error {
		return errors.Join(desk.Run(ctx, job, 1, 0, nil), desk.Run(ctx, job, 2, 0, nil))
	},
	"tail-with-reference": func(ctx context.Context, desk links.Desk, job string) error {
		j := desk.Spawn(ctx, job, 0)
		return errors.Join(j.Resolve(ctx), countUp(ctx, j))
	},
	"callback": func(ctx context.Context, desk links.Desk, job string) error {
		j, me := desk.Pick(ctx, job), links.NewJob(new(countingJob))
		defer j.Release()
		defer me.Release()
		return errors.Join(j.CallBack(ctx, 1, me), me.Run(ctx, 2, 0, nil))
	},
}

// countUp sends one-way messages while j resolves, then makes a call, and releases j.
func countUp(ctx context.Context, j links.Job) (err error) {
	defer j.Release()
	const messages = 20
	for n := range uint32(messages) {
		err = errors.Join(err, j.Run(vat.OneWay(ctx), n+1, 0, nil))
		time.Sleep(time.Millisecond)
	}
	return errors.Join(err, j.Run(ctx, messages+1, 0, nil))
}

// callAcrossCut is Alice's part. Her process cuts the link, and has Carol's namespace as its first extra file.
func callAcrossCut(ctx context.Context, t *testing.T, node *vatwork.Node, way, first string) {
	alice, carol := namespace{}, namespace{os.NewFile(3, "carol")}
	desk, jobs := vatwork.Find[links.Desk](node, "desk"), 0
	newJob := func() string { jobs++; return fmt.Sprint(jobs) }
	pick := func() links.Job {
		j := desk.Pick(ctx, newJob())
		require(t, j.Resolve(ctx))
		return j
	}
	timed := func(kind string) time.Duration {
		began := time.Now()
		if err := detours[kind](ctx, desk, newJob()); err != nil {
			t.Errorf("%s: %v", kind, err)
		}
		return time.Since(began).Round(time.Millisecond)
	}
	isDirect := func(j links.Job) bool { return node.Member().NameOf(vat.HostOf(node.Vat(), j)) == "carol" }
	direct := pick()
	defer direct.Release()
	for !isDirect(direct) { // If Alice and Carol have joined at the same moment, it is proxied until they hear of each other.
		require(t, ctx.Err())
		time.Sleep(10 * time.Millisecond)
	}
	fmt.Printf("%s without a cut: %v\n", first, timed(first))

	if way != "to-alice" {
		carol.dropFrom(t, aliceHost)
	}
	if way != "to-carol" {
		alice.dropFrom(t, carolHost)
	}
	time.Sleep(4 * time.Second) // Until Limits.Probe is over, calls follow their Accept, and fail.
	fmt.Printf("%s after the cut: %v; then", first, timed(first))
	for _, kind := range slices.Sorted(maps.Keys(detours)) {
		fmt.Printf(" %s %v", kind, timed(kind))
	}

	j := pick()
	defer j.Release()
	if isDirect(j) {
		t.Fatal("a reference is direct, although the link is cut")
	}
	alice.nft(t, "flush ruleset")
	carol.nft(t, "flush ruleset")
	healed, n := time.Now(), uint32(1)
	for ; !isDirect(j); n++ {
		require(t, j.Run(vat.OneWay(ctx), n, 0, nil))
		time.Sleep(10 * time.Millisecond)
	}
	require(t, j.Run(ctx, n, 0, nil))
	require(t, direct.Run(ctx, 1, 0, nil)) // No call has waited for the end of the session.
	fmt.Printf("\ndirect again after %v\n", time.Since(healed).Round(time.Millisecond))
}

// dropFrom makes a host drop the packets that arrive from another one. A rule at the sender would report errors to its sockets.
func (s namespace) dropFrom(t *testing.T, sender int) {
	s.nft(t, "add table ip cut", "add chain ip cut in { type filter hook input priority 0; }", "add rule ip cut in ip saddr "+address(sender)+" drop")
}

func (s namespace) nft(t *testing.T, commands ...string) {
	cmd := exec.Command("nft", "-f", "-")
	cmd.Stdin, cmd.Stderr = strings.NewReader(strings.Join(commands, "\n")+"\n"), t.Output()
	require(t, s.do(cmd.Run))
}
