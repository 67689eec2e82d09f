//go:build linux

package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/vatwork/vatwork/examples/api/files"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

// TestHostsStream sends a stream over TLS between two namespaces, and logs its throughput beside that of plain TCP, and
// how long small calls take meanwhile. The tests of package engine check both against a model of the link.
func TestHostsStream(t *testing.T) {
	longtests.Only(t)
	if args := roleArguments(); args != nil {
		map[string]func(*testing.T, string){"receiver": receiveStreams, "sender": sendStreams}[args[0]](t, args[1])
		return
	}
	if os.Geteuid() != 0 {
		runAsRoot(t)
		return
	}
	const roundTrip = 40 * time.Millisecond
	for _, rate := range []float64{1.25e6, 25e6, 0} {
		t.Run(fmt.Sprint(rate*8/1e6, " Mbit"), func(t *testing.T) {
			hosts, key := newDelayedHosts(t, 2, wire{roundTrip, rate}), newClusterFolder(t)+"/key.pem"
			identity, err := transport.LoadIdentity(key)
			require(t, err)
			for _, host := range hosts { // By default, a socket has at most 4 MiB in flight.
				err := host.do(func() error { return os.WriteFile("/proc/sys/net/ipv4/tcp_wmem", []byte("4096 16384 16777216"), 0) })
				if errors.Is(err, syscall.EROFS) {
					t.Skip("/proc/sys is read-only, as in most containers")
				}
				require(t, err)
			}
			startIn(t, hosts[1], roleCommand(t, "receiver", key))
			require(t, startIn(t, hosts[0], roleCommand(t, "sender", string(identity.ID()))).Wait())
		})
	}
}

// A discard is a file that drops what is written to it.
type discard struct{}

func (discard) Replace(context.Context) (files.Upload, error) { return files.NewUpload(discard{}), nil }
func (discard) Read(context.Context, files.Sink) error        { return nil }
func (discard) Write(context.Context, []byte) error           { return nil }
func (discard) Complete(context.Context) error                { return nil }

func startVat(t *testing.T, listen string, key *transport.Identity, cfg vat.Config) *vat.Vat {
	var err error
	cfg.Network, err = transport.ListenTLS(listen, key, transport.Config{})
	require(t, err)
	v, err := vat.New(cfg)
	require(t, err)
	t.Cleanup(func() { kernel.Of(v).Abort() })
	return v
}

func receiveStreams(t *testing.T, keyFile string) {
	key, err := transport.LoadIdentity(keyFile)
	require(t, err)
	startVat(t, address(1)+":4000", key, vat.Config{Offer: files.NewFile(discard{})})
	l, err := net.Listen("tcp", address(1)+":4001")
	require(t, err)
	for {
		c, err := l.Accept()
		require(t, err)
		_, _ = io.Copy(io.Discard, c)
	}
}

func sendStreams(t *testing.T, id string) {
	receiver, piece := transport.VatID(id), make([]byte, 64<<10)
	c, err := net.Dial("tcp", address(1)+":4001")
	for ; err != nil; c, err = net.Dial("tcp", address(1)+":4001") {
		time.Sleep(100 * time.Millisecond)
	}
	plain := throughput(t, func() error { _, err := c.Write(piece); return err }, func() {})
	require(t, c.(*net.TCPConn).SetLinger(0)) // Its queue would delay the stream.
	require(t, c.Close())
	time.Sleep(2 * time.Second)

	key, err := transport.NewIdentity()
	require(t, err)
	ctx := context.Background()
	file := vat.Bootstrap[files.File](ctx, startVat(t, "", key, vat.Config{}), receiver, "tcp!"+address(1)+":4000")
	to := file.Replace(ctx)
	var took []time.Duration
	stream := throughput(t, func() error { return to.Write(ctx, piece) }, func() {
		began := time.Now()
		require(t, file.Read(ctx, files.Sink{}))
		took = append(took, time.Since(began).Round(time.Millisecond))
	})
	slices.Sort(took)
	fmt.Printf("plain TCP: %.2f MB/s; stream: %.2f MB/s, %.2f of that; %d small calls beside it: median %v, slowest %v\n",
		plain*float64(len(piece))/1e6, stream*float64(len(piece))/1e6, stream/plain, len(took), took[len(took)/2], took[len(took)-1])
}

// throughput repeats write, and returns how often it has returned per second once the buffers are full. Meanwhile it calls beside.
func throughput(t *testing.T, write func() error, beside func()) float64 {
	var count atomic.Int64
	var isOver atomic.Bool
	defer isOver.Store(true)
	go func() {
		for !isOver.Load() && write() == nil {
			count.Add(1)
		}
	}()
	time.Sleep(2 * time.Second)
	began, before := time.Now(), count.Load()
	for i := 0; time.Since(began) < 8*time.Second; i++ {
		time.Sleep(time.Duration(20+i*7%50) * time.Millisecond) // out of step with the stream
		beside()
	}
	if count.Load() == before {
		t.Error("nothing was written")
	}
	return float64(count.Load()-before) / time.Since(began).Seconds()
}
