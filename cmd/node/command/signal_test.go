//go:build linux

package command

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestSIGTERMWhileSettingsAreRead(t *testing.T) {
	v := newVillage(t)
	settings := filepath.Join(v.folder, "settings")
	if err := syscall.Mkfifo(settings, 0o600); err != nil {
		t.Fatal(err)
	}
	cmd, _, log := vatnode(t, v.folder, "run", "--name", "carol", "--data", v.data("carol"), "--config", settings)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	pipe, err := os.OpenFile(settings, os.O_WRONLY, 0) // returns when the node reads
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := pipe.Close(); err != nil {
		t.Fatal(err)
	}
	if code := exitCode(t, cmd.Wait()); code != exitOK {
		t.Errorf("exit code %d, want %d; the log is:\n%s", code, exitOK, log)
	}
}

// TestSecondSignal sends signals to a command that waits for a pipe.
func TestSecondSignal(t *testing.T) {
	v := newVillage(t)
	schema := filepath.Join(v.folder, "schema")
	if err := syscall.Mkfifo(schema, 0o600); err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("unix", filepath.Join(v.folder, "sock"))
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	cmd, _, _ := vatnode(t, v.folder, "call", "unix:"+listener.Addr().String(), "greet", "--schema", schema)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	pipe, err := os.OpenFile(schema, os.O_WRONLY, 0) // returns when the command reads
	if err != nil {
		t.Fatal(err)
	}
	defer pipe.Close()
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	eventually(t, "the command has ended", func() bool {
		_ = cmd.Process.Signal(syscall.SIGTERM) // It may have ended. Shells let commands in the background ignore os.Interrupt.
		return len(ended) > 0
	})
}

func TestEndlessSchema(t *testing.T) {
	if _, err := readSchema("/dev/zero", nil); err == nil || !strings.Contains(err.Error(), "larger than") {
		t.Errorf("readSchema() of a device = %v, want that it is too large", err)
	}
}
