//go:build unix

package command

import (
	"bufio"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/rpc"
	"capnproto.org/go/capnp/v3/schemas"

	"github.com/vatwork/vatwork/examples/hello/greeting"
	"github.com/vatwork/vatwork/internal/capability/capnpbugs"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
)

// TestCallExamples calls the objects of all examples that run until they are stopped.
func TestCallExamples(t *testing.T) {
	longtests.Extra(t) // It builds two programs. TestWalkThrough has the same commands.
	capnpbugs.SkipIfOff(t)
	t.Parallel()
	v := newVillage(t)
	const examples = "github.com/vatwork/vatwork/examples/"
	if out, err := exec.Command("go", "build", "-ldflags=-s", "-o", v.folder, examples+"service", examples+"saved").CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	start := func(name string, args ...string) (printed *bufio.Reader, stop func()) {
		cmd, _, _ := vatnode(t, v.folder, args...)
		cmd.Path, cmd.Dir, cmd.Stdout, cmd.Stderr = filepath.Join(v.folder, name), v.folder, nil, t.Output()
		out, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		return bufio.NewReader(out), func() {
			if err := errors.Join(cmd.Process.Signal(syscall.SIGTERM), cmd.Wait()); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	}

	_, stop := start("service")
	defer stop()
	v.want(exitOK, "greet @0 (name :Text) -> (greeting :Text);", "data/service", "describe", "greeter")
	v.want(exitOK, `{"greeting": "Hello, world, from the service!"}`, "data/service", "call", "greeter", "greet", `{"name": "world"}`)

	printed, stop := start("saved", "-new", "plans")
	defer stop()
	uri, err := printed.ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	uri = strings.TrimSpace(uri)
	v.want(exitOK, "say @0 (text :Text) -> (number :UInt32);", "data/chat", "describe", uri)
	v.want(exitOK, `{"number": 1}`, "data/chat", "call", uri, "say", `{"text": "Hello!"}`)
	v.want(exitOK, `{"title": "plans", "lines": ["Hello!"]}`, "data/service", "call", uri, "read") // through the node of the other example
}

// TestCallPlainServer calls a server that uses only go-capnp, without a node.
func TestCallPlainServer(t *testing.T) {
	v := newVillage(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan struct{})
	go func() {
		defer close(served)
		for {
			conn, err := l.Accept()
			if err != nil {
				return // The test has closed l.
			}
			<-rpc.NewConn(rpc.NewStreamTransport(conn), &rpc.Options{
				BootstrapClient: capnp.Client(greeting.Greeter_ServerToClient(savedGreeter("plain"))),
			}).Done()
		}
	}()
	defer func() {
		l.Close()
		<-served
	}()
	registry := &schemas.Registry{}
	greeting.RegisterSchema(registry)
	request, err := registry.Find(greeting.Greeter_TypeID)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(v.folder, "greeting.bin")
	if err := os.WriteFile(file, request, 0o600); err != nil {
		t.Fatal(err)
	}

	address := l.Addr().String()
	v.want(exitOK, `{"greeting": "Hello, you! This is plain."}`, "none", "call", "tcp:"+address, "greet", `{"name": "you"}`, "--schema", file)
	v.want(exitOK, "greet @0 (name :Text) -> (greeting :Text);", "none", "describe", "tcp:"+address, "--schema", file)
	v.want(exitOK, `Hello, you!`, "none", "call", "tcp://"+address+"/", "greet", `{"name": "you"}`, "--schema", file)
	v.want(exitFailed, "give --schema", "none", "call", "tcp:"+address, "greet")
	t.Setenv("VATNODE_DATA", "")
	if code := execute(t.Context(), []string{"call", address, "greet"}, t.Output(), t.Output()); code != exitUsage {
		t.Errorf("vatnode call %s: exit code %d, want %d", address, code, exitUsage)
	}
}
