// Command workers shows why handoffs exist. It starts a scheduler and two workers as processes, gets a running job from
// the scheduler, and reads the job's log straight from its worker. Halfway through, it stops the scheduler.
//
// With -listen "", the workers have no address. The scheduler then carries the log, which can't outlast it.
package main

//go:generate go run ../../cmd/vatgen workers.capnp

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"sync"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

func main() {
	listen := flag.String("listen", "127.0.0.1:0", "the first worker's `address`; the second takes a free port on the same host")
	flag.Parse()
	slog.SetLogLoggerLevel(slog.LevelWarn)
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	if flag.NArg() > 0 { // A child process stops when its input is closed.
		go func() { _, _ = io.Copy(io.Discard, os.Stdin); stop() }()
	}
	switch flag.Arg(0) {
	case "scheduler":
		runScheduler(ctx, flag.Arg(1), flag.Args()[2:])
	case "worker":
		runWorker(ctx, flag.Arg(1), flag.Arg(2), flag.Arg(3))
	default:
		if !runUser(ctx, *listen) {
			os.Exit(1)
		}
	}
}

// runUser returns false if a worker can't start. That worker has printed the reason.
func runUser(ctx context.Context, listen string) (ok bool) {
	dir := must(os.MkdirTemp("", "workers"))
	defer os.RemoveAll(dir)
	check(os.WriteFile(dir+"/gossip.key", []byte((rand.Text() + rand.Text())[:42]+"A="), 0o600)) // 32 bytes in base64
	id := func(name string) string { return string(must(transport.LoadIdentity(dir + "/" + name + ".pem")).ID()) }
	node, stopScheduler := start(dir, "scheduler", id("user"), id("one"), id("two"))
	defer stopScheduler()
	for _, name := range []string{"one", "two"} {
		status, stopWorker := start(dir, "worker", name, node, listen)
		defer stopWorker()
		if status != "connected" {
			return false
		}
		if host, _, err := net.SplitHostPort(listen); err == nil { // Two workers can't share a port.
			listen = net.JoinHostPort(host, "0")
		}
	}

	client := must(vatwork.Dial(ctx, vatwork.ClientConfig{Key: dir + "/user.pem", Nodes: []string{node}}))
	defer client.Close()
	var job Job
	check(vat.Retry(ctx, func() error {
		job = vatwork.Find[Runner](client, "builds").Start(ctx, "app")
		return job.Resolve(ctx)
	}))
	received, lines, size := make(chan string, steps), 0, 0
	go func() {
		defer close(received)
		for line, err := range vat.Receive(ctx, job.Log, ReaderFunc) {
			if err != nil {
				fmt.Println("the log was cut off:", err)
				return
			}
			received <- line
		}
	}()
	for line := range received {
		fmt.Println(line)
		lines, size = lines+1, size+len(line)
		if lines == steps/2 {
			stopScheduler()
			fmt.Println("the scheduler has exited")
		}
	}
	fmt.Printf("the scheduler carried %s of the log's %d bytes\n", stopScheduler(), size)
	return true
}

// start runs this program in another role. It returns the child's first line of output, and stop returns its second.
func start(dir string, args ...string) (first string, stop func() string) {
	cmd := exec.Command(must(os.Executable()), args...)
	cmd.Dir, cmd.Stderr = dir, os.Stderr
	in, out := must(cmd.StdinPipe()), must(cmd.StdoutPipe())
	check(cmd.Start())
	must(fmt.Fscanln(out, &first))
	return first, sync.OnceValue(func() (second string) {
		check(in.Close())
		_, _ = fmt.Fscanln(out, &second) // Workers print none.
		check(cmd.Wait())
		return second
	})
}

func must[T any](x T, err error) T { check(err); return x }

func check(err error) {
	if err != nil {
		panic(err)
	}
}
