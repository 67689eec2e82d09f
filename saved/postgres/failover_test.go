//go:build unix

package postgres

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/internal/testutil/pg"
	"github.com/vatwork/vatwork/saved"
)

// startReplica starts a server that follows another one.
func startReplica(t *testing.T, of *pg.Server) *pg.Server {
	t.Helper()
	s := pg.New(t)
	t.Cleanup(s.Remove)
	if err := s.Run("pg_basebackup", "-h", of.Folder, "-U", "vatwork", "-D", s.Data(), "-R", "-c", "fast", "--no-sync"); err != nil {
		t.Fatal(err)
	}
	if err := s.Start(); err != nil {
		t.Fatal(err)
	}
	return s
}

// An alias is an address that can later lead to another server, like a DNS name.
type alias string

func (a alias) leadTo(t *testing.T, s *pg.Server) {
	t.Helper()
	next := string(a) + ".next"
	if err := os.Symlink(s.Folder, next); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(next, string(a)); err != nil {
		t.Fatal(err)
	}
}

// connectMany fills a pool with idle connections.
func connectMany(t *testing.T, pool *sql.DB, n int) {
	t.Helper()
	pool.SetMaxIdleConns(n)
	for range n {
		c, err := pool.Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
	}
}

// TestFailover promotes the replica of a server, and turns the old server into a replica. For a moment, the address leads to the old
// server, so the pool has connections that can only read old data.
func TestFailover(t *testing.T) {
	longtests.Slow(t)
	t.Parallel()
	first := pg.New(t)
	t.Cleanup(first.Remove)
	if err := first.Create(); err != nil {
		t.Fatal(err)
	}
	second := startReplica(t, first)
	address := alias(filepath.Join(t.TempDir(), "db"))
	address.leadTo(t, first)
	pool := openPool(t, pg.AddressIn(string(address)))
	d := New(pool, Options{Takeover: time.Hour})
	host := hold(t, d, "a")
	if err := host.Set(t.Context(), saved.Entry{Key: "x", Value: []byte("old")}); err != nil {
		t.Fatal(err)
	}

	first.Stop() // The replica gets all changes first.
	if err := second.Run("pg_ctl", "promote", "-w", "-D", second.Data()); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(first.Data(), "standby.signal"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if err := first.Start(); err != nil {
		t.Fatal(err)
	}
	connectMany(t, pool, 5)
	if err := host.Set(t.Context(), saved.Entry{Key: "x"}); err == nil || !strings.Contains(err.Error(), "target_session_attrs=read-write") {
		t.Errorf("Set() on a replica = %v, want an error that says what to do", err)
	}
	if value, err := host.Get(t.Context(), "x"); err == nil {
		t.Errorf("Get() = %q from a replica, which may be old", value)
	}

	connectMany(t, pool, 5)
	address.leadTo(t, second)
	for i := range 10 {
		want := fmt.Sprint(i)
		if err := host.Set(t.Context(), saved.Entry{Key: "x", Value: []byte(want)}); err != nil {
			t.Fatalf("Set() after the failover = %v", err)
		}
		if got, err := host.Get(t.Context(), "x"); err != nil || string(got) != want {
			t.Fatalf("Get() after the failover = %q, %v, want %q", got, err, want)
		}
	}
	if err := host.beat(t.Context(), time.Minute); err != nil {
		t.Errorf("the holder cannot renew its claim: %v", err)
	}
}

// TestCloseDuringOutage closes a holder while no server can be reached. The same node can take the database again as soon as there is a
// server.
func TestCloseDuringOutage(t *testing.T) {
	connect(t)
	address := alias(filepath.Join(t.TempDir(), "db"))
	address.leadTo(t, running)
	pool := openPool(t, pg.AddressIn(string(address)))
	pool.SetMaxIdleConns(-1) // Each statement has to connect.
	d := New(pool, Options{Store: t.Name(), Takeover: time.Hour})
	first := hold(t, d, "a")
	if err := os.Remove(string(address)); err != nil {
		t.Fatal(err)
	}
	if err := first.Close(); err == nil {
		t.Error("Close() = nil without a server")
	}
	address.leadTo(t, running)
	hold(t, d, "a")
}

// TestUnavailable uses entries while no server can be reached. The errors tell callers to try again.
func TestUnavailable(t *testing.T) {
	connect(t)
	address := alias(filepath.Join(t.TempDir(), "db"))
	address.leadTo(t, running)
	pool := openPool(t, pg.AddressIn(string(address)))
	pool.SetMaxIdleConns(-1) // Each statement has to connect.
	host := hold(t, New(pool, Options{Store: t.Name(), Takeover: time.Hour}), "a")
	if err := os.Remove(string(address)); err != nil {
		t.Fatal(err)
	}
	_, ofGet := host.Get(t.Context(), "x")
	errs := map[string]error{"Set": host.Set(t.Context(), saved.Entry{Key: "x"}), "Get": ofGet}
	for _, err := range host.Range(t.Context(), "", "") {
		errs["Range"] = err
	}
	for name, err := range errs {
		if !exc.IsType(err, exc.Disconnected) || !strings.Contains(err.Error(), "the database of saved objects is unavailable: ") {
			t.Errorf("%s() = %v, want that the database is unavailable", name, err)
		}
		if text := errcode.PublicText(err); strings.Contains(text, string(address)) || !strings.Contains(err.Error(), string(address)) {
			t.Errorf("after %s(), strangers read %q, and others %q: want the address only for the others", name, text, err)
		}
	}
	if len(errs) != 3 {
		t.Error("Range() has succeeded")
	}
	address.leadTo(t, running) // for Close
}

// TestUnreplicated makes the server wait for a replica that does not answer. A write is not acknowledged, although the server keeps it
// and reports success when the wait is canceled.
func TestUnreplicated(t *testing.T) {
	pool, _ := connect(t)
	host := hold(t, New(pool, Options{Store: t.Name(), Takeover: time.Hour}), "a")
	await := func(replica string) {
		for _, statement := range []string{`ALTER SYSTEM SET synchronous_standby_names = '` + replica + `'`, `SELECT pg_reload_conf()`} {
			if _, err := pool.Exec(statement); err != nil {
				t.Fatal(err)
			}
		}
	}
	await("nobody")
	defer await("") // Otherwise the holder could not close.
	// Writes do not wait until the server's checkpointer has read the new settings, and nothing else tells when it has.
	for isWaiting := false; !isWaiting; {
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() {
			_, err := retrying(ctx, host.db, func(ctx context.Context, c connection) (commit, error) {
				return host.db.write(ctx, c, newPart(host.epoch.fence, []saved.Entry{{Key: "x", Value: []byte("x")}}))
			})
			done <- err
		}()
		for ; !isWaiting && len(done) == 0; time.Sleep(time.Millisecond) {
			if err := pool.QueryRow(`SELECT EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query LIKE '%vatwork_write%')`).Scan(&isWaiting); err != nil {
				t.Fatal(err)
			}
		}
		cancel()
		if err := <-done; isWaiting == (err == nil) {
			t.Fatalf("the write returned %v; it has waited for the missing replica: %v", err, isWaiting)
		}
	}
}
