//go:build linux

package command

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vatwork/vatwork/internal/testutil/fixture"
)

// openTerminal returns both ends of a new pseudo-terminal. Closing master acts like closing a
// terminal window.
func openTerminal(t *testing.T) (master, slave *os.File) {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Skip("no pseudo-terminals here: ", err)
	}
	t.Cleanup(func() { master.Close() })
	fd := int(master.Fd())
	if err := unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	number, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	slave, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { slave.Close() })
	return master, slave
}

// runInTerminal starts a node in a new terminal, through a shell that first runs before, and waits
// until the node answers.
func (v *village) runInTerminal(name, before string) (cmd *exec.Cmd, master *os.File, log *fixture.Log) {
	v.t.Helper()
	master, slave := openTerminal(v.t)
	cmd, _, _ = vatnode(v.t, v.folder, "run", "--name", name, "--data", v.data(name))
	self := cmd.Path
	cmd.Path = "/bin/sh"
	cmd.Args = append([]string{"sh", "-c", before + `exec "$0" "$@"`, self}, cmd.Args[1:]...)
	log = &fixture.Log{}
	cmd.Stdin, cmd.Stderr = slave, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := cmd.Start(); err != nil {
		v.t.Fatal(err)
	}
	v.want(exitOK, "", name, "id")
	return cmd, master, log
}

func TestClosedTerminalStopsNode(t *testing.T) {
	// Whatever runs the tests may ignore SIGHUP, as nohup does. The node must not inherit that.
	hangup := make(chan os.Signal, 1)
	signal.Notify(hangup, syscall.SIGHUP)
	defer signal.Stop(hangup)
	v := newVillage(t)
	cmd, master, log := v.runInTerminal("carol", "")
	master.Close()
	if code := exitCode(t, cmd.Wait()); code != exitOK || !strings.Contains(log.String(), "node stopping") {
		t.Errorf("exit code %d, want %d; the log is:\n%s", code, exitOK, log)
	}
}

// TestNohupOutlivesTerminal closes the terminal of a node under nohup. The node only reads its
// settings again.
func TestNohupOutlivesTerminal(t *testing.T) {
	v := newVillage(t)
	cmd, master, log := v.runInTerminal("carol", `trap "" HUP; `)
	master.Close()
	eventually(t, "the settings are read again", func() bool { return strings.Contains(log.String(), "read again") })
	v.want(exitOK, "", "carol", "id")
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if code := exitCode(t, cmd.Wait()); code != exitOK {
		t.Errorf("exit code %d, want %d; the log is:\n%s", code, exitOK, log)
	}
}

// TestSIGHUPWithoutTerminal expects that a node without a terminal reads its settings again on
// SIGHUP, and stops when nobody reads its log anymore.
func TestSIGHUPWithoutTerminal(t *testing.T) {
	v := newVillage(t)
	cmd, _, _ := vatnode(t, v.folder, "run", "--name", "carol", "--data", v.data("carol"))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.Stderr = nil
	log, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	v.want(exitOK, "", "carol", "id")
	if err := cmd.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	var said strings.Builder
	for buf := make([]byte, 1); !strings.Contains(said.String(), "read again"); {
		if _, err := io.ReadFull(log, buf); err != nil {
			t.Fatalf("the log ends with %v, want settings to be read again:\n%s", err, &said)
		}
		said.Write(buf)
	}
	log.Close()
	if err := cmd.Process.Signal(syscall.SIGHUP); err != nil { // The node logs the signal, and finds that nobody reads its log.
		t.Fatal(err)
	}
	if code := exitCode(t, cmd.Wait()); code != exitOK {
		t.Errorf("exit code %d, want %d", code, exitOK)
	}
}
