//go:build unix

package postgres

import (
	"database/sql"
	"log/slog"
	"os"
	"sync"
	"testing"

	_ "github.com/lib/pq"
	"go.uber.org/goleak"

	_ "github.com/vatwork/vatwork/internal/testutil/lightactors"
	"github.com/vatwork/vatwork/internal/testutil/pg"
)

// running is the server of all tests; nil before the first one that needs it.
var (
	starting sync.Mutex // guards running and users
	running  *pg.Server
	users    = map[string]*testing.T{} // of running, by name
)

func TestMain(m *testing.M) {
	if os.Getenv(hostFolder) != "" {
		os.Exit(m.Run())
	}
	// Nodes without Config.GossipKey keep one there, and find each other.
	folder, err := os.MkdirTemp("", "config")
	if err != nil {
		panic(err)
	}
	os.Setenv("XDG_CONFIG_HOME", folder)
	ignoreProbes := goleak.IgnoreTopFunction("github.com/hashicorp/memberlist.(*Memberlist).probeNode")
	goleak.VerifyTestMain(m, ignoreProbes, goleak.Cleanup(func(code int) {
		if running != nil {
			running.Remove()
		}
		os.RemoveAll(folder)
		os.Exit(code)
	}))
}

// connect returns the database of a server that all tests share, and its address. It skips the test if PostgreSQL is not installed.
func connect(t *testing.T) (*sql.DB, string) {
	t.Helper()
	starting.Lock()
	defer starting.Unlock()
	if earlier := users[t.Name()]; earlier != nil && earlier != t { // Stores are named after their tests, so each round of -count needs a new server.
		running.Remove()
		running = nil
		clear(users)
	}
	if running == nil {
		running = pg.New(t)
		if err := running.Create(); err != nil {
			t.Fatal(err)
		}
	}
	users[t.Name()] = t
	return openPool(t, running.Address()), running.Address()
}

func openPool(t *testing.T, address string) *sql.DB {
	t.Helper()
	pool, err := sql.Open("postgres", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { pool.Close() })
	return pool
}

// TestLogTo sets the logger of a database. It only replaces the default.
func TestLogTo(t *testing.T) {
	own, ofNode := slog.New(slog.DiscardHandler), slog.New(slog.DiscardHandler)
	for _, tt := range []struct{ given, want *slog.Logger }{{nil, ofNode}, {own, own}} {
		db := New(openPool(t, ""), Options{Logger: tt.given})
		db.LogTo(ofNode)
		if got := db.log(); got != tt.want {
			t.Errorf("with Options.Logger %p, the logger is %p, want %p", tt.given, got, tt.want)
		}
	}
}

func run(t *testing.T, on *sql.DB, statements ...string) {
	t.Helper()
	for _, s := range statements {
		if _, err := on.Exec(s); err != nil {
			t.Fatal(err)
		}
	}
}
