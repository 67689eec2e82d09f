package saved

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/saved/archive"
	"github.com/vatwork/vatwork/saved/internal/home"
)

var succeed = fixture.Check

// serveFile serves loud rooms from a file.
func serveFile(t *testing.T, node *vatwork.Node, path string, o ServeOptions) (*Service, Database) {
	t.Helper()
	db := open(t, path)
	o.Shared = &home.SoleOwner{Database: db}
	return serveLoud(t, node, o), db
}

// wantDiverged expects a feed to begin with that error.
func wantDiverged(t *testing.T, feed iter.Seq2[Event, error]) {
	t.Helper()
	for event, err := range feed {
		if !errors.Is(err, Diverged) {
			t.Errorf("the feed begins with an event of %q and the error %v, want %q", event.Key, err, Diverged)
		}
		break
	}
}

// TestCursorAfterRestore restores a store that then gets fewer, as many, and more events than it has lost. Cursors from
// after the backup fail each time, and one from before it gets the new events.
func TestCursorAfterRestore(t *testing.T) {
	longtests.Slow(t)
	for name, backUp := range map[string]func(t *testing.T, from, to string){
		"file": func(t *testing.T, from, to string) {
			data, err := os.ReadFile(from)
			succeed(t, errors.Join(err, os.WriteFile(to, data, 0o600)))
		},
		"import": func(t *testing.T, from, to string) {
			var export bytes.Buffer
			source, target := open(t, from), open(t, to)
			_, err := archive.Export(t.Context(), archive.Files{Objects: source}, &export, nil)
			succeed(t, err)
			_, err = archive.Import(t.Context(), archive.Files{Objects: target}, bytes.NewReader(export.Bytes()), archive.Options{})
			succeed(t, errors.Join(err, source.Close(), target.Close()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			node, path, backup := start(t, configure(t, "one")), t.TempDir()+"/objects.db", t.TempDir()+"/objects.db"
			service, _ := serveFile(t, node, path, ServeOptions{})
			shout(t, node, "a", "kept")
			early := wantWords(t, Follow(ctx, node, "room", ""), "a:kept")
			succeed(t, service.Close())
			backUp(t, path, backup)

			service, _ = serveFile(t, node, path, ServeOptions{})
			shout(t, node, "a", "lost lost")
			ofAll := wantWords(t, Follow(ctx, node, "room", early), "a:lost", "a:lost")
			ofOne := wantWords(t, FollowKey(ctx, node, "room", "a", ""), "a:kept", "a:lost", "a:lost")
			latest, err := Latest(ctx, node, "room", "")
			succeed(t, errors.Join(err, service.Close()))

			wantAllDiverged := func() {
				t.Helper()
				wantDiverged(t, Follow(ctx, node, "room", ofAll))
				wantDiverged(t, Follow(ctx, node, "room", latest))
				wantDiverged(t, FollowKey(ctx, node, "room", "a", ofOne))
			}
			service, _ = serveFile(t, node, backup, ServeOptions{})
			for _, word := range []string{"one", "two", "three"} {
				shout(t, node, "a", word)
				wantAllDiverged()
			}
			succeed(t, service.Close())
			service, _ = serveFile(t, node, backup, ServeOptions{}) // Now no event is in memory.
			wantAllDiverged()
			wantWords(t, Follow(ctx, node, "room", early), "a:one", "a:two", "a:three")
			succeed(t, service.Close())

			_, db := serveFile(t, node, backup, ServeOptions{Idle: time.Millisecond, EventCount: 1})
			awaitEvents(t, db, 1) // The event in the cursors' place is the last one that was removed.
			wantAllDiverged()
		})
	}
}

// TestReleasedCursor resumes from a cursor without stamps, in a feed whose bounds have none either. The next cursor has
// them, even for a slot without new events.
func TestReleasedCursor(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	node, path := start(t, configure(t, "one")), t.TempDir()+"/objects.db"
	service, db := serveFile(t, node, path, ServeOptions{})
	shout(t, node, "a", "one two")
	latest, err := Latest(ctx, node, "room", "")
	succeed(t, err)
	ofOne, err := Latest(ctx, node, "room", "a")
	succeed(t, err)
	succeed(t, db.Set(ctx, Entry{Key: storeapi.KeyID("room", "a")[:1] + "broom", Value: marshaled(t, &storeapi.Bounds{Last: 2})}))
	succeed(t, service.Close())

	serveFile(t, node, path, ServeOptions{})
	wantWords(t, FollowKey(ctx, node, "room", "a", "56k7cAE"), "a:two") // after the first event
	released, _, _ := strings.Cut(latest, ".")
	shout(t, node, "b", "new")
	count := 0
	for event, err := range Follow(ctx, node, "room", released) { // The stamp of a's slot may come with a later answer.
		if count++; err != nil || event.Key != "b" || count == 100 {
			t.Fatalf("event %d is of %q, %v, want events of b until a cursor has all stamps", count, event.Key, err)
		}
		latest, err := Latest(ctx, node, "room", "")
		if succeed(t, err); event.Cursor == latest {
			break
		}
		shout(t, node, "b", "new")
	}
	again, err := Latest(ctx, node, "room", "a")
	if succeed(t, err); again != ofOne {
		t.Errorf("Latest() = %q without stamps in the bounds, want %q as before", again, ofOne)
	}
}

// A lateDatabase applies a write to a feed at once, but returns from it only after somebody has read an event that it
// has removed.
type lateDatabase struct {
	Database
	read    <-chan struct{}
	hasRead func()
}

func (d *lateDatabase) Get(ctx context.Context, key string) ([]byte, error) {
	value, err := d.Database.Get(ctx, key)
	if isEventKey(key) && len(value) == 0 {
		d.hasRead()
	}
	return value, err
}

func isEventKey(key string) bool { return strings.Contains(key, "froom/") }

func (d *lateDatabase) Set(ctx context.Context, entries ...Entry) error {
	err := d.Database.Set(ctx, entries...)
	if slices.ContainsFunc(entries, func(e Entry) bool { return isEventKey(e.Key) }) {
		<-d.read
	}
	return err
}

// TestCursorDuringTrim follows from a discarded event's place while the database has removed the event that is there
// now, and the node doesn't know that yet.
func TestCursorDuringTrim(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	node, path := start(t, configure(t, "one")), t.TempDir()+"/objects.db"
	service, _ := serveFile(t, node, t.TempDir()+"/objects.db", ServeOptions{})
	shout(t, node, "a", "lost")
	cursor := wantWords(t, FollowKey(ctx, node, "room", "a", ""), "a:lost")
	succeed(t, service.Close())
	service, _ = serveFile(t, node, path, ServeOptions{})
	shout(t, node, "a", "one two")
	succeed(t, service.Close())

	waiting, hasRead := context.WithCancel(ctx)
	db := &lateDatabase{open(t, path), waiting.Done(), hasRead}
	serveLoud(t, node, ServeOptions{Shared: &home.SoleOwner{Database: db}, Idle: time.Millisecond, EventCount: 1})
	awaitEvents(t, db, 1)
	wantDiverged(t, FollowKey(ctx, node, "room", "a", cursor))
}
