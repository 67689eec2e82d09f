package suite

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/vatwork/vatwork/bench/serving"
	"github.com/vatwork/vatwork/bench/systems"
	"github.com/vatwork/vatwork/bench/workloads"
	"github.com/vatwork/vatwork/internal/subprocess"
)

// A role says what a peer serves.
type role struct {
	System     string
	Transport  systems.Transport
	Host       string       // the address of the host, for a broker; otherwise ""
	HasActors  bool         // System is one of systems.Runtimes
	RunsChains bool         // The peer calls the broker at Host.
	Workload   int          // if not 0, the peer runs this one of workloads.All(Size), counted from 1
	Size       int          // Config.Many
	Serves     serving.Role // if not "", the peer has this role in package serving
}

func overTCP(system *systems.System) role { return role{System: system.Name, Transport: systems.TCP} }

// serve starts a server for the role in this process.
func (r role) serve() (*systems.Server, error) {
	s := systems.All[r.System]
	if s == nil {
		return nil, fmt.Errorf("no system is called %q", r.System)
	}
	return s.Serve(r.Transport, r.Host)
}

// A reply is a line of JSON that a peer process prints. The first reply has its address. Each later one answers a request.
type reply struct {
	round         // the calls of an order, or only the usage since the start
	Addr   string `json:"addr,omitempty"`
	Memory int64  `json:"memory"`
	Error  string `json:"error,omitempty"`
}

// Requests to a peer process. Processes that make calls also get orders and profileRequests.
const (
	askUsage  = `"usage"`
	askMemory = `"memory"`
)

// An order tells a process to make calls. It has five numbers, which the programs in C++ read, too: the callers, two that say
// which calls to make, the duration in nanoseconds, and the largest number of calls.
type order [5]int

// peerCommand is the first argument of a peer process. The second one is its role.
const peerCommand = "peer"

// ServePeer returns at once unless this process is a peer. Then it serves until standard input ends, and exits. Programs that run benches call it
// first.
func ServePeer() {
	if len(os.Args) != 3 || os.Args[1] != peerCommand {
		return
	}
	if err := try(func() { servePeer(os.Args[2]) }); err != nil {
		_ = json.NewEncoder(os.Stdout).Encode(reply{Error: err.Error()}) // The other process may have ended.
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

func servePeer(argument string) {
	var r role
	check(json.Unmarshal([]byte(argument), &r))
	var caller interface{ call(order) (round, error) } // nil if the peer gets no orders
	server := &systems.Server{Close: func() error { return nil }}
	switch {
	case r.Workload > 0:
		part := must(workloads.All(r.Size)[r.Workload-1].Prepare(r.System, r.Host))
		caller, server.Addr = workloadPeer{part}, part.Addr
	case r.Serves != "":
		part := must(serving.Start(context.Background(), r.System, r.Serves, r.Host))
		caller, server = servingPeer{part, r.Size}, &systems.Server{Addr: part.Addr, Close: part.Close}
	case r.HasActors:
		runtime := must(systems.Runtimes[r.System]())
		caller = &actorPeer{Runtime: runtime, host: r.Host, size: r.Size, counters: map[[2]int][]systems.Counter{}}
		server = &systems.Server{Addr: runtime.Addr(), Close: runtime.Close}
	case r.RunsChains:
		alice := dialChains(r)
		caller, server.Close = alice, alice.Close
	default:
		server = must(r.serve())
	}
	var profile profiler
	answer := func(_ context.Context, request json.RawMessage) any {
		var r reply
		var err error
		var o order
		var p profileRequest
		switch {
		case string(request) == askMemory:
			r.Memory = ownMemory()
		case json.Unmarshal(request, &o) == nil:
			r.round, err = caller.call(o)
		case json.Unmarshal(request, &p) == nil:
			err = profile.serve(p)
		default:
			r.Usage, err = ownUsage()
			r.Peak = ownPeak()
		}
		if err != nil {
			r.Error = err.Error()
		}
		return r
	}
	check(errors.Join(json.NewEncoder(os.Stdout).Encode(reply{Addr: server.Addr}), subprocess.Serve(os.Stdin, os.Stdout, answer), server.Close()))
}

// A process is a peer. Without a Process it is in this one, where its usage is already counted.
type process struct {
	*subprocess.Process
	addr string
}

// replyTime is how long a process may take to reply. After that it is killed, and the run fails.
const replyTime = 30 * time.Second

// startProcess starts a peer, and waits until it serves.
func startProcess(cmd *exec.Cmd) (*process, error) { return startWithTimeout(cmd, replyTime) }

func startWithTimeout(cmd *exec.Cmd, timeout time.Duration) (*process, error) {
	cmd.Stderr = os.Stderr
	p, err := subprocess.Start(cmd, timeout)
	if err != nil {
		return nil, err
	}
	var r reply
	if err := p.Read(&r); err != nil || r.Error != "" {
		return nil, errors.Join(err, r.err(), p.Close())
	}
	return &process{p, r.Addr}, nil
}

// err returns the error of the peer.
func (r *reply) err() error {
	if r.Error != "" {
		return errors.New(r.Error)
	}
	return nil
}

func (p *process) ask(request any) (r reply, err error) {
	if err := p.Ask(request, &r); err != nil {
		return r, err
	}
	return r, r.err()
}

func (p *process) usage() (usage, error) {
	if p.Process == nil {
		return usage{}, nil
	}
	r, err := p.ask(askUsage)
	return r.Usage, err
}

// memory is for set-ups.
func (p *process) memory() int64 { return must(p.ask(askMemory)).Memory }

// calls returns a function for subject.elsewhere: the process makes the calls, for at most a second, so that an interrupt need not wait longer.
// The arguments are the first numbers of its orders.
func (p *process) calls(callers, what, pieces int) func(ctx context.Context, d time.Duration, n int) (round, error) {
	return func(ctx context.Context, d time.Duration, n int) (round, error) {
		if ctx.Err() != nil {
			return round{}, context.Cause(ctx)
		}
		r, err := p.ask(order{callers, what, pieces, int(min(d, time.Second)), n})
		return r.round, err
	}
}
