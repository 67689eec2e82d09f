//go:build linux

package cluster

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"
)

var (
	hosts      = flag.Int("hosts", 8, "number of hosts, an even one")
	phase      = flag.Duration("phase", 5*time.Second, "how long nodes are idle, are killed, and are split")
	reportFile = flag.String("report", "", "write the report to this `file`, too")
	keep       = flag.String("keep", "", "keep logs and data of the nodes in this new `folder`")
)

// asNode is the environment variable that makes a process of this test a node.
const asNode = "VATWORK_HOSTS_NODE"

func TestMain(m *testing.M) {
	if os.Getenv(asNode) == "" {
		os.Exit(m.Run())
	}
	if err := runNode(os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// runAsRoot runs this test again as root of a user namespace, where it may create network
// namespaces.
func runAsRoot(t *testing.T) {
	cmd := exec.Command(os.Args[0], append(os.Args[1:], "-test.run=^"+t.Name()+"$")...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}},
		Pdeathsig:   syscall.SIGKILL,
	}
	if err := cmd.Start(); err != nil {
		t.Skip("skipped: network namespaces are not allowed here, and root may make them: ", err)
	}
	if err := cmd.Wait(); err != nil {
		t.Error(err)
	}
}
