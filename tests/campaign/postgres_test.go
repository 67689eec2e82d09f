//go:build unix

package campaign

import (
	"database/sql"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net"
	"regexp"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lib/pq"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/base/osutil/machine"
	simulator "github.com/vatwork/vatwork/internal/sim"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/internal/testutil/pg"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved/postgres"
)

// TestSimOnPostgres is TestSim with a real server in place of the simulated database. The virtual clock stands still while that works.
func TestSimOnPostgres(t *testing.T) {
	longtests.Extra(t)
	longtests.Slow(t)
	longtests.QuickSeeds(t, 1)
	server := pg.New(t)
	t.Cleanup(server.Remove)
	server.NoSync = true
	fixture.Check(t, server.Create())
	simulator.AwaitRealIO(t)
	proxy := pg.NewProxy(t, server)
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) { run(t, sim, realDatabase{t, proxy}) })
}

type realDatabase struct {
	t     *testing.T
	proxy *pg.Proxy
}

var seedName = regexp.MustCompile(`seed=\d+`)

// connect gives each run of a node a pool of its own, and each seed a store.
func (d realDatabase) connect(node *vatwork.Node) nodetest.Database {
	connector := fixture.Must(pq.NewConnector(d.proxy.Address()))
	connector.Dialer(nodeDialer{node.Vat().Logger()})
	pool := sql.OpenDB(connector)
	pool.SetMaxIdleConns(17)
	go func() {
		<-node.Vat().Done()
		pool.Close()
	}()
	return postgres.New(pool, postgres.Options{AllowFsyncOff: true, Store: seedName.FindString(d.t.Name())})
}

// disturb takes the server away now and then, or breaks the connections of some writes before or after their commit.
func (d realDatabase) disturb(r *rand.Rand, length time.Duration) {
	for end := time.Now().Add(length); time.Now().Before(end); time.Sleep(time.Duration(r.Int64N(int64(length / 4)))) {
		var writes atomic.Int64
		fault := r.IntN(3)
		if fault == 0 {
			d.proxy.Cut(true)
		} else {
			d.proxy.Handle(func(request *pg.Request) {
				if request.IsWrite() && writes.Add(1)%2 == 1 {
					if fault == 1 {
						request.Run()
					}
					request.Break()
				}
			})
		}
		time.Sleep(min(time.Duration(r.Int64N(int64(3*time.Second))), time.Until(end)))
		d.proxy.Handle(nil)
		if fault == 0 {
			d.proxy.Cut(false)
		}
	}
}

// A nodeDialer makes connections that fail once the simulated machine with the logger has crashed.
type nodeDialer struct{ log *slog.Logger }

func (d nodeDialer) Dial(network, address string) (net.Conn, error) {
	c, err := net.Dial(network, address)
	if err != nil {
		return nil, err
	}
	return nodeConn{c, d.log}, nil
}

func (d nodeDialer) DialTimeout(network, address string, _ time.Duration) (net.Conn, error) {
	return d.Dial(network, address)
}

type nodeConn struct {
	net.Conn
	log *slog.Logger
}

func (c nodeConn) Write(data []byte) (int, error) {
	if machine.HasCrashed(c.log) {
		c.Close()
		return 0, errors.New("the node has crashed")
	}
	return c.Conn.Write(data)
}
