package main

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/internal/base/osutil"
)

// TestMain runs the program if the test starts this binary again. That is quicker than building it.
func TestMain(m *testing.M) {
	if os.Getenv("RUN_MAIN") != "" {
		main()
		return
	}
	os.Setenv("RUN_MAIN", "1")
	m.Run()
}

// TestServiceAndClient runs both programs. The client starts first, and waits for the service. The
// service exits successfully whenever it is stopped, even while it starts.
func TestServiceAndClient(t *testing.T) {
	folder, err := os.MkdirTemp("", "vw") // a short path, for sockets
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(folder) })
	if out, err := exec.Command("go", "build", "-ldflags=-s", "-o", folder, "./client").CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	t.Setenv("XDG_CONFIG_HOME", folder)
	t.Setenv("HOME", folder)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	program := func(path string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), path)
		cmd.Dir, cmd.Stderr = folder, t.Output()
		return cmd
	}
	greeted := make(chan string)
	go func() {
		out, err := program(filepath.Join(folder, "client")).Output()
		if err != nil {
			t.Errorf("client: %v", err)
		}
		greeted <- string(out)
	}()
	service := program(self)
	if err := service.Start(); err != nil {
		t.Fatal(err)
	}
	if got, want := <-greeted, "Hello, world, from the service!\n"; got != want {
		t.Errorf("the client printed %q, want %q", got, want)
	}
	stop := func() {
		t.Helper()
		if err := service.Process.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		if err := service.Wait(); err != nil {
			t.Errorf("the service ended with %v", err)
		}
	}
	stop()

	neighbour := silentNeighbour(t)
	service = program(self)
	if err := service.Start(); err != nil {
		t.Fatal(err)
	}
	conn, err := neighbour.Accept() // The service waits in vatwork.Start until this node answers.
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	stop()
}

// silentNeighbour adds a node that never answers to the list in which the service finds other
// nodes.
func silentNeighbour(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	key, err := cluster.UserKeyFile()
	if err != nil {
		t.Fatal(err)
	}
	lists, err := filepath.Glob(filepath.Join(filepath.Dir(key), "nodes", "*")) // one list for each machine
	if err != nil || len(lists) != 1 {
		t.Fatalf("lists of nodes: %q, %v, want one", lists, err)
	}
	entry, err := os.Create(filepath.Join(lists[0], "silent"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { entry.Close() })
	if err := osutil.TryLock(entry); err != nil { // Without the lock, the entry counts as left over.
		t.Fatal(err)
	}
	if _, err := entry.WriteString(l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	return l
}
