//go:build unix

package command

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/rpc"
	"capnproto.org/go/capnp/v3/schemas"

	"github.com/vatwork/vatwork/examples/hello/greeting"
	"github.com/vatwork/vatwork/internal/core/capability/capnpbugs"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
)

// TestCallExamples calls the greeter of examples/service, whose schema vatnode gets from the program.
func TestCallExamples(t *testing.T) {
	longtests.Extra(t) // It builds a program. TestWalkThrough has the same commands.
	capnpbugs.SkipIfOff(t)
	t.Parallel()
	v := newVillage(t)
	if out, err := exec.Command("go", "build", "-ldflags=-s", "-o", v.folder, "github.com/vatwork/vatwork/examples/service").CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	cmd, _, _ := vatnode(t, v.folder, "--greeting", "Welcome")
	cmd.Path, cmd.Dir, cmd.Stdout, cmd.Stderr = filepath.Join(v.folder, "service"), v.folder, nil, t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := errors.Join(cmd.Process.Signal(syscall.SIGTERM), cmd.Wait()); err != nil {
			t.Errorf("service: %v", err)
		}
	}()
	v.want(exitOK, "greet @0 (name :Text) -> (greeting :Text);", "data/service", "describe", "greeter")
	v.want(exitOK, `{"greeting": "Welcome, world, from the service!"}`, "data/service", "call", "greeter", "greet", `{"name": "world"}`)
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
