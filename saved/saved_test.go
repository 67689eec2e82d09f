package saved

import (
	"os"
	"path/filepath"
	"testing"

	"go.uber.org/goleak"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/sim"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	_ "github.com/vatwork/vatwork/internal/testutil/lightactors"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
)

// AfterTests lists cleanup functions that TestMain calls after all tests, for example to stop a shared PostgreSQL server.
var AfterTests []func()

func TestMain(m *testing.M) {
	// Nodes without Config.GossipKey keep one there, and find each other.
	folder, err := os.MkdirTemp("", "config")
	if err != nil {
		panic(err)
	}
	os.Setenv("XDG_CONFIG_HOME", folder)
	// The gossip ends without waiting for its last probe.
	ignoreProbes := goleak.IgnoreTopFunction("github.com/hashicorp/memberlist.(*Memberlist).probeNode")
	goleak.VerifyTestMain(m, ignoreProbes, goleak.IgnoreAnyFunction(longtests.Collector), goleak.Cleanup(func(code int) {
		for _, f := range AfterTests {
			f()
		}
		os.RemoveAll(folder)
		os.Exit(code)
	}))
}

var wantError = fixture.WantError

// simulate runs f in virtual time, with simulated sockets and without syncing files.
func simulate(t *testing.T, f func(*testing.T)) {
	t.Helper()
	sim.Run(t, 1, func(t *testing.T, _ *sim.World) { f(t) })
}

// configure returns the settings of a node on this machine, with a folder of its own.
func configure(t *testing.T, name string) vatwork.Config {
	t.Helper()
	folder, err := os.MkdirTemp("", "vw") // a short path, for sockets
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(folder) })
	return vatwork.Config{Name: name, Data: filepath.Join(folder, name)}
}

func start(t *testing.T, cfg vatwork.Config) *vatwork.Node {
	t.Helper()
	n, err := vatwork.Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
	return n
}

func open(t *testing.T, path string) Database {
	t.Helper()
	db, err := OpenFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return db
}
