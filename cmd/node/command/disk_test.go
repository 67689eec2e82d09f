//go:build linux

package command

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/vatwork/vatwork/internal/testutil/fixture"
)

// runOnFullDisk starts a node on its own tiny file system, stops it, fills the file system and
// starts the node again. In an ordinary user's namespace, root's directories seem to belong to
// a stranger, which strict modes would refuse.
const runOnFullDisk = `
mount -t tmpfs -o size=64k,mode=700 none "$1" || exit 77
"$0" run --name carol --data "$1" --strict-modes=false &
"$0" id --data "$1" && kill $! && wait $! || exit 1
cat /dev/zero >"$1/fill" 2>/dev/null
echo full >&2
exec "$0" run --name carol --data "$1" --strict-modes=false
`

func TestFullDisk(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	cmd, _, _ := vatnode(t, folder)
	self := cmd.Path
	cmd.Path, cmd.Args = "/bin/sh", []string{"sh", "-c", runOnFullDisk, self, folder}
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	if uid, gid := os.Geteuid(), os.Getegid(); uid != 0 {
		cmd.SysProcAttr.Cloneflags = syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: uid, Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: gid, Size: 1}}
	}
	log := &fixture.Log{}
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		t.Skip("no file systems of one's own here: ", err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	eventually(t, "the node runs again, or ends", func() bool {
		_, after, _ := strings.Cut(log.String(), "full\n")
		return strings.Contains(after, "node started") || len(ended) > 0
	})
	_ = cmd.Process.Signal(syscall.SIGTERM) // It may have ended.
	err := <-ended
	if exit, ok := err.(*exec.ExitError); ok && exit.ExitCode() == 77 {
		t.Skip("cannot mount: ", log)
	}
	_, after, _ := strings.Cut(log.String(), "full\n")
	if err != nil || !strings.Contains(after, "cannot save the number of this start") || !strings.Contains(after, "no space left") {
		t.Errorf("the node on the full disk ended with %v:\n%s", err, log)
	}
}
