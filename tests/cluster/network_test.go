//go:build linux

package cluster

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"
)

// A namespace is an unnamed network namespace. It exists while its file is open, or a process is in it.
type namespace struct{ file *os.File }

// newNamespace makes a network namespace. The caller must close its file.
func newNamespace() (namespace, error) {
	var s namespace
	err := onThread(func() (err error) {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("making a network namespace: %w", err)
		}
		// The test needs no IPv6, and IPv6 packets would count as traffic of the nodes. The file is
		// missing if the kernel has no IPv6, and read-only in most containers.
		err = os.WriteFile("/proc/sys/net/ipv6/conf/default/disable_ipv6", []byte("1"), 0)
		if err != nil && !errors.Is(err, os.ErrNotExist) && !errors.Is(err, unix.EROFS) {
			return err
		}
		s.file, err = os.Open("/proc/thread-self/ns/net")
		return err
	})
	return s, err
}

// do runs f on a thread in the namespace. Processes that f starts are also in it. The zero namespace is that of the test.
func (s namespace) do(f func() error) error {
	if s.file == nil {
		return f()
	}
	return onThread(func() error {
		if err := unix.Setns(int(s.file.Fd()), unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("entering a network namespace: %w", err)
		}
		return f()
	})
}

// onThread runs f on a new thread, which ends with f.
func onThread(f func() error) error {
	result := make(chan error)
	go func() {
		runtime.LockOSThread() // and never unlock it
		result <- f()
	}()
	return <-result
}

// ip runs commands of the program ip in the namespace.
func (s namespace) ip(commands ...string) error {
	return s.do(func() error {
		cmd := exec.Command("ip", "-batch", "-")
		cmd.Stdin = strings.NewReader(strings.Join(commands, "\n"))
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("ip: %w\n%s", err, out)
		}
		return nil
	})
}

// A network has two bridges in their own namespace, and a cable between them. A nil network is that of the machine: its hosts share one namespace, and
// have addresses on the loopback interface.
type network struct {
	bridges namespace
	hosts   []namespace
}

// newNetwork creates a network for n hosts. The first half is connected to one bridge, the second half to
// the other.
func newNetwork(n int) (*network, error) {
	bridges, err := newNamespace()
	if err != nil {
		return nil, err
	}
	w := &network{bridges: bridges}
	err = bridges.ip(
		"link add bridge0 type bridge",
		"link add bridge1 type bridge",
		"link add cable0 type veth peer name cable1",
		"link set cable0 master bridge0 up",
		"link set cable1 master bridge1 up",
		"link set bridge0 up",
		"link set bridge1 up",
	)
	for i := 0; i < n && err == nil; i++ {
		err = w.addHost(i, n)
	}
	if err != nil {
		return nil, errors.Join(err, w.close())
	}
	return w, nil
}

func (w *network) addHost(i, n int) error {
	host, err := newNamespace()
	if err != nil {
		return err
	}
	w.hosts = append(w.hosts, host)
	half := 2 * i / n
	if err := w.bridges.ip(
		fmt.Sprintf("link add port%d type veth peer name eth0 address %s netns /proc/%d/fd/%d", i, mac(i), os.Getpid(), host.file.Fd()),
		fmt.Sprintf("link set port%d master bridge%d up", i, half),
	); err != nil {
		return err
	}
	commands := []string{"link set lo up", "link set eth0 up", "address add " + address(i) + "/16 dev eth0"}
	// All namespaces share one ARP table, which has room for 1,024 entries by default. Permanent entries
	// do not count.
	for other := range n {
		if other != i {
			commands = append(commands, fmt.Sprintf("neighbour add %s lladdr %s dev eth0 nud permanent", address(other), mac(other)))
		}
	}
	return host.ip(commands...)
}

func (w *network) host(i int) namespace {
	if w == nil {
		return namespace{}
	}
	return w.hosts[i]
}

// address returns the IP address of host i.
func (w *network) address(i int) string {
	if w == nil {
		return fmt.Sprintf("127.%d.%d.%d", 1+os.Getpid()>>8%254, os.Getpid()&255, i+1) // Tests can run at the same time.
	}
	return address(i)
}

func address(i int) string { return fmt.Sprintf("10.77.%d.%d", i/100, i%100+1) }

func mac(i int) string { return fmt.Sprintf("02:00:00:00:%02x:%02x", i>>8, i&0xff) }

// split unplugs the cable between the halves of the network, or plugs it in again.
func (w *network) split(isSplit bool) error {
	return w.bridges.ip("link set cable0 " + state(!isSplit))
}

// plug connects host i to the network, or disconnects it.
func (w *network) plug(i int, isConnected bool) error {
	return w.bridges.ip(fmt.Sprintf("link set port%d %s", i, state(isConnected)))
}

// dropUDP makes host i lose all UDP packets that it sends.
func (w *network) dropUDP(i int) error { return w.hosts[i].ip("rule add pref 1 ipproto udp blackhole") }

func state(up bool) string {
	if up {
		return "up"
	}
	return "down"
}

// close removes the network, once no process is in it.
func (w *network) close() error {
	errs := []error{w.bridges.file.Close()}
	for _, host := range w.hosts {
		errs = append(errs, host.file.Close())
	}
	return errors.Join(errs...)
}
