//go:build linux

package cluster

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// A wire describes the links between the hosts of newDelayedHosts.
type wire struct {
	roundTrip time.Duration
	rate      float64 // bytes per second; 0 means as fast as this process copies them
}

// newDelayedHosts returns n namespaces whose packets pass through this process, which delays them. Many kernels lack
// netem, which would do the same. Host i has address(i).
func newDelayedHosts(t *testing.T, n int, w wire) (hosts []namespace) {
	if _, err := exec.LookPath("ip"); err != nil {
		t.Skip("the command ip is missing (Debian: iproute2)")
	}
	mtu := 1500
	if w.rate == 0 || w.rate > 10e6 { // Small packets would cost this process too much.
		mtu = 60000
	}
	var devices []*os.File
	for i := range n {
		host, err := newNamespace()
		if errors.Is(err, os.ErrPermission) {
			t.Skip("network namespaces are not allowed here: ", err)
		}
		require(t, err)
		t.Cleanup(func() { host.file.Close() })
		device, err := host.openTUN()
		if err != nil {
			t.Skip("there are no TUN devices here: ", err)
		}
		t.Cleanup(func() { device.Close() })
		require(t, host.ip("link set lo up", fmt.Sprintf("link set tun0 mtu %d txqueuelen 10000 up", mtu), "address add "+address(i)+"/16 dev tun0"))
		hosts, devices = append(hosts, host), append(devices, device)
	}
	for _, from := range devices {
		go w.carry(from, devices)
	}
	return hosts
}

func (s namespace) openTUN() (device *os.File, err error) {
	err = s.do(func() error {
		fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
		if err != nil {
			return err
		}
		request, _ := unix.NewIfreq("tun0") // fails only for a long name
		request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
		if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
			return errors.Join(err, unix.Close(fd))
		}
		device = os.NewFile(uintptr(fd), "tun0")
		return nil
	})
	return device, err
}

// carry delivers the IPv4 packets of one host, until its device is closed.
func (w wire) carry(from *os.File, all []*os.File) {
	type packet struct {
		data []byte
		due  time.Time
	}
	queue := make(chan packet, 10000)
	defer close(queue)
	go func() {
		for p := range queue {
			time.Sleep(time.Until(p.due))
			if to := int(p.data[19]) - 1; to >= 0 && to < len(all) { // by the last byte of the destination
				_, _ = all[to].Write(p.data) // TCP copes with a loss.
			}
		}
	}()
	var sent time.Time
	for buffer := make([]byte, 1<<16); ; {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		if now := time.Now(); sent.Before(now) {
			sent = now
		}
		if w.rate > 0 {
			sent = sent.Add(time.Duration(float64(n) / w.rate * float64(time.Second)))
		}
		if n >= 20 {
			queue <- packet{slices.Clone(buffer[:n]), sent.Add(w.roundTrip / 2)}
		}
	}
}
