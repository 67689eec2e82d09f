package saved

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"testing"

	"github.com/vatwork/vatwork/examples/saved/chat"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/saved/internal/home"
)

// A weakDatabase fails after some writes.
type weakDatabase struct {
	Database
	left int // writes that succeed
}

var errWeak = errors.New("the disk is full")

func (d *weakDatabase) Set(ctx context.Context, entries ...Entry) error {
	if d.left--; d.left < 0 {
		return errWeak
	}
	return d.Database.Set(ctx, entries...)
}

// TestRemoveMany removes a room with more entries than one write can have. If this fails in the middle, the room is still new for the next call,
// whether its host goes on or starts again.
func TestRemoveMany(t *testing.T) {
	longtests.Slow(t)
	for name, test := range map[string]struct {
		writes    int // that succeed
		isStopped bool
	}{"at once": {writes: 100}, "goes on": {writes: 2}, "starts again": {writes: 2, isStopped: true}} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				path := t.TempDir() + "/objects.db"
				db := &weakDatabase{open(t, path), 100}
				cfg := configure(t, "one")
				node, service, _ := serveKeyed(t, cfg, ServeOptions{Shared: &home.SoleOwner{Database: db}})
				room := At[chat.Room](node, "room", "plans")
				if _, err := room.Say(t.Context(), "fill "+strconv.Itoa(2*MaxEntries+1)); err != nil {
					t.Fatal(err)
				}
				db.left = test.writes
				if _, err := room.Say(t.Context(), "remove"); (err == nil) != (test.writes > 2) {
					t.Errorf("Remove() = %v", err)
				}
				var keys []string
				for key := range Keys(t.Context(), node, "room") {
					keys = append(keys, key)
				}
				if len(keys) > 0 {
					t.Errorf("Keys() = %q after Remove", keys)
				}
				db.left = 100
				if test.isStopped {
					node.Close()
					service.Close()
					db.Database = open(t, path)
					node, _, _ = serveKeyed(t, cfg, ServeOptions{Shared: &home.SoleOwner{Database: db}})
					room = At[chat.Room](node, "room", "plans")
				}
				if _, err := room.Say(t.Context(), "new"); err != nil {
					t.Error(err)
				}
				if _, lines, err := room.Read(t.Context()); !slices.Equal(lines, []string{"new"}) || err != nil {
					t.Errorf("Read() = %d lines, %v, want only the new one", len(lines), err)
				}
			})
		})
	}
}

// A heedingDatabase reads nothing once the context has ended, like a database server.
type heedingDatabase struct{ Database }

func (d heedingDatabase) Get(ctx context.Context, key string) ([]byte, error) {
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return d.Database.Get(ctx, key)
}

// TestRemoveAfterCancel removes a room in a method whose context has ended. That stops no write, so it doesn't stop Remove either.
func TestRemoveAfterCancel(t *testing.T) {
	db := heedingDatabase{open(t, t.TempDir()+"/objects.db")}
	node, _, _ := serveKeyed(t, configure(t, "one"), ServeOptions{Shared: &home.SoleOwner{Database: db}})
	room := At[chat.Room](node, "room", "plans")
	if _, err := room.Say(t.Context(), "remove canceled"); err != nil {
		t.Errorf("Remove() = %v", err)
	}
}
