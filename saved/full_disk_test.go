package saved_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/saved/chat"
	"github.com/vatwork/vatwork/nodetest"
	. "github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/saved/internal/home"
)

// A crampedDatabase refuses writes that add more than room bytes. It also collects its node's log.
type crampedDatabase struct {
	Database
	room atomic.Int64

	mu  sync.Mutex
	log strings.Builder
}

func (d *crampedDatabase) Set(ctx context.Context, entries ...Entry) error {
	size := 0
	for _, e := range entries {
		size += len(e.Value)
	}
	if int64(size) > d.room.Load() {
		return errors.New("no space left on device")
	}
	return d.Database.Set(ctx, entries...)
}

func (d *crampedDatabase) Write(line []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.log.Write(line)
}

func (d *crampedDatabase) logged(text string) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return strings.Count(d.log.String(), text)
}

// onCrampedDisk serves a room. say writes about the given number of bytes, and upFor returns for how many of the next
// seconds vatwork_objects_database_up is 1.
func onCrampedDisk(t *testing.T, f func(t *testing.T, db *crampedDatabase, say func(bytes int) error, upFor func(seconds int) int)) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		file, err := OpenFile(t.TempDir() + "/objects.db")
		if err != nil {
			t.Fatal(err)
		}
		node, db := sim.Start("host"), &crampedDatabase{Database: file}
		db.room.Store(1 << 30)
		o := ServeOptions{Shared: &home.SoleOwner{Database: db}, Logger: slog.New(slog.NewTextHandler(db, nil))}
		if _, err := Serve(t.Context(), node, o, KindOf("room", chat.RoomMethods,
			func(_ context.Context, r chat.Recipe) (chat.RoomServer, error) {
				return &scriptedRoom{r, &stage{}}, nil
			})); err != nil {
			t.Fatal(err)
		}
		f(t, db, func(bytes int) error {
			_, err := At[chat.Room](node, "room", "a").Say(t.Context(), strings.Repeat("x", bytes/2))
			return err
		}, func(seconds int) (up int) {
			for range seconds {
				time.Sleep(time.Second)
				up += databaseUp(t, node)
			}
			return up
		})
	})
}

func databaseUp(t *testing.T, node *vatwork.Node) int {
	all, err := node.Metrics().(prometheus.Gatherer).Gather()
	for _, f := range all {
		if f.GetName() == "vatwork_objects_database_up" {
			return int(f.GetMetric()[0].GetGauge().GetValue())
		}
	}
	t.Fatalf("the gauge is missing: %v", err)
	return 0
}

// TestRefusedWriteFiresNoAlert refuses one write, and then one that is too large for the database.
func TestRefusedWriteFiresNoAlert(t *testing.T) {
	onCrampedDisk(t, func(t *testing.T, db *crampedDatabase, say func(int) error, upFor func(int) int) {
		db.room.Store(0)
		wantError(t, say(10), "no space")
		db.room.Store(1 << 20)
		if up := upFor(10); up != 10 {
			t.Errorf("after one refused write, the database is up for %d of 10 seconds", up)
		}
		db.room.Store(100_000)
		wantError(t, say(120_000), "no space")
		if upFor(30); upFor(10) != 10 {
			t.Error("the database stays down after a write that was too large")
		}
	})
}

// TestFullDiskIsReported fills the disk of a store that then gets no more writes. The gauge follows the disk all the same.
func TestFullDiskIsReported(t *testing.T) {
	onCrampedDisk(t, func(t *testing.T, db *crampedDatabase, say func(int) error, upFor func(int) int) {
		db.room.Store(1000)
		for range 50 {
			wantError(t, say(5000), "no space")
		}
		if n := db.logged("no space left on device"); n == 0 || n > 20 {
			t.Errorf("the cause was logged %d times", n)
		}
		upFor(2)
		if err := say(10); err != nil { // Small writes may still fit.
			t.Error(err)
		}
		if up := upFor(30); up != 0 {
			t.Errorf("with a full disk, the database is up for %d of 30 seconds", up)
		}
		if db.logged(`does not accept writes" `) != 1 {
			t.Error("want one log line about the outage, which leaves the cause to the database's error")
		}
		db.room.Store(1 << 20)
		if upFor(6); upFor(10) != 10 || db.logged("accepts writes again") != 1 {
			t.Error("the database stays down when there is room again")
		}
		for e := range db.Range(t.Context(), "", "") {
			if e.Key[1] == 'z' {
				t.Errorf("%q is still on disk", e.Key)
			}
		}
	})
}

// TestSyncExplainsOwnRefusal lets a method go on after a write that is too large. Its later errors have the cause.
func TestSyncExplainsOwnRefusal(t *testing.T) {
	atVenue(t, ServeOptions{}, func(v *venue) {
		var ofWrite, ofNext, ofSync error
		v.say = func(ctx context.Context, _ *booth, _ string) (uint32, error) {
			ofWrite = StartWrite(ctx, Recipe(chat.Recipe{Title: strings.Repeat("x", 2*MaxRecipeBytes)}))
			ofNext, ofSync = StartWrite(ctx), Sync(ctx)
			return 0, nil
		}
		if _, err := boothAt(v.door, "a").Say(v.Context(), ""); err == nil || ofWrite == nil {
			v.Fatalf("Say() = %v, and StartWrite() = %v", err, ofWrite)
		}
		wantError(v.T, ofNext, ofWrite.Error())
		wantError(v.T, ofSync, ofWrite.Error())
	})
}
