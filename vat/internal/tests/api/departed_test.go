package api

import (
	"fmt"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

// A trackedConn is a connection whose memory a test can watch.
type trackedConn struct{ transport.Conn }

// After its clients have left, nothing in a vat refers to their connections.
func TestDepartedClientsLeaveNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const clients = 20
		memory, conns := transport.NewMemory(), make(chan weak.Pointer[trackedConn], clients)
		start := func(name string, cfg transport.Config) *vat.Vat {
			network, err := memory.Vat(name, cfg)
			if err != nil {
				t.Fatal(err)
			}
			v, err := vat.New(vat.Config{Network: network, Directory: memory})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { kernel.Of(v).Abort() })
			return v
		}
		server := start("server", transport.Config{Wrap: func(c transport.Conn) transport.Conn {
			tracked := &trackedConn{c}
			conns <- weak.Make(tracked)
			return tracked
		}})
		var all []*vat.Vat
		for i := range clients {
			all = append(all, start(fmt.Sprint("client", i), transport.Config{}))
			all[i].Bootstrap(t.Context(), server.ID()).Release()
			synctest.Wait()
		}
		if len(conns) != clients {
			t.Fatalf("%d clients have connected, want %d", len(conns), clients)
		}
		for _, client := range all {
			kernel.Of(client).Abort()
		}
		synctest.Wait()
		time.Sleep(time.Minute) // Timers refer to connections, and the runtime keeps even a stopped one until it is due.
		runtime.GC()
		runtime.GC() // for sync.Pool
		kept := 0
		for range clients {
			if (<-conns).Value() != nil {
				kept++
			}
		}
		if kept > 0 {
			t.Errorf("%d of %d connections are still in memory", kept, clients)
		}
	})
}
