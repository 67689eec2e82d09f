// Command workers shows why handoffs exist. It starts a scheduler and two workers as processes, and asks the scheduler for three jobs,
// of which two find room. Then it stops all three processes. The scheduler exits at once. Each worker first runs its job, and streams
// the log straight to the user.
package main

//go:generate go run ../../cmd/vatgen workers.capnp

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/vat"
)

var roles = map[string]func(context.Context, *vatwork.Node) error{"scheduler": serveScheduler, "one": serveWorker, "two": serveWorker}

func main() {
	slog.SetLogLoggerLevel(slog.LevelWarn)
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	if len(os.Args) != 4 {
		runUser(ctx)
		return
	}
	go func() { _, _ = io.Copy(io.Discard, os.Stdin); stop() }() // A child process stops when its input is closed.
	node := join(ctx, os.Args[1], os.Args[2], os.Args[3])
	check(roles[node.Name()](ctx, node))
	check(node.Run(ctx))
}

// join starts a node. On one machine, the nodes of a cluster find each other.
func join(ctx context.Context, cluster, dir, name string) *vatwork.Node {
	return must(vatwork.Start(ctx, vatwork.Config{Cluster: cluster, Name: name, Data: dir + "/" + name}))
}

func runUser(ctx context.Context) {
	cluster, dir := "workers-"+strings.ToLower(rand.Text()), must(os.MkdirTemp("", "workers"))
	defer os.RemoveAll(dir)
	node := join(ctx, cluster, dir, "user")
	defer func() { check(node.Close()) }()
	children, inputs := map[string]*exec.Cmd{}, []io.Closer{}
	for name := range roles {
		cmd := exec.Command(must(os.Executable()), cluster, dir, name)
		cmd.Stderr, children[name], inputs = os.Stderr, cmd, append(inputs, must(cmd.StdinPipe()))
		check(cmd.Start())
	}

	builds, jobs := vatwork.Find[Runner](node, "builds"), make([]Job, 2)
	for i, target := range []string{"app", "docs"} {
		jobs[i] = reserve(ctx, builds, target)
	}
	fmt.Println("a third job:", builds.Reserve(ctx, "tests").Resolve(ctx))

	for _, in := range inputs {
		check(in.Close())
	}
	check(children["scheduler"].Wait())
	fmt.Println("the scheduler has exited, and the workers are stopping")
	for _, job := range jobs {
		for line, err := range vat.Receive(ctx, job.Run, ReaderFunc) {
			fmt.Println(must(line, err))
		}
		job.Release()
	}
	check(children["one"].Wait())
	check(children["two"].Wait())
	fmt.Println("the workers have exited")
}

// reserve asks for a job until a worker has room. At first, only one worker may have started.
func reserve(ctx context.Context, builds Runner, target string) Job {
	for ; ; time.Sleep(100 * time.Millisecond) {
		job := builds.Reserve(ctx, target)
		if err := job.Resolve(ctx); !exc.IsType(err, exc.Overloaded) {
			return must(job, err)
		}
	}
}

func must[T any](x T, err error) T { check(err); return x }

func check(err error) {
	if err != nil {
		panic(err)
	}
}
