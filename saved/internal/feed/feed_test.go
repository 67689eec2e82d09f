package feed

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/api/diskkey"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/commit"
	"github.com/vatwork/vatwork/saved/internal/fakedb"
	"github.com/vatwork/vatwork/saved/internal/lease"
	"github.com/vatwork/vatwork/saved/internal/storage"
)

// A fixture is a feed on a fake database. Its events have the times 1, 2, 3 and so on.
type fixture struct {
	*testing.T
	db   *fakedb.Slot
	feed *Feed
	now  int64
}

// newFixture returns a feed with one event for each of the space-separated keys.
func newFixture(t *testing.T, keys string) *fixture {
	x := &fixture{T: t, db: new(fakedb.Slot)}
	x.feed = x.open()
	x.must(x.add(keys).Wait())
	return x
}

// open returns the feed as the slot's next owner sees it.
func (x *fixture) open() *Feed {
	l := lease.New(x.db, nil)
	return New("room", l, &commit.SlotQueue{Queue: new(commit.Queue), Set: l.Set})
}

func (x *fixture) must(err error) {
	x.Helper()
	if err != nil {
		x.Fatal(err)
	}
}

func (x *fixture) add(keys string) *commit.Write {
	x.Helper()
	var events []storeapi.Event
	for key := range strings.FieldsSeq(keys) {
		x.now++
		events = append(events, storeapi.Event{Key: key, Time: x.now, Data: []byte("data of " + key)})
	}
	w := new(commit.Write)
	x.must(x.feed.Append(x.Context(), w, events))
	return w
}

// follow reads a whole feed, and returns each event's key and number, and "gap" where events are missing.
func (x *fixture) follow(f *Feed, key string) string {
	x.Helper()
	var seen []string
	for at := (storeapi.Position{}); !f.IsQuiet(at); {
		part, err := f.Read(x.Context(), key, at)
		x.must(err)
		if part.Last <= at.After || len(part.Events) > storage.PageSize {
			x.Fatalf("the part after %d ends at %d, and has %d events", at.After, part.Last, len(part.Events))
		}
		if part.After != at.After {
			seen = append(seen, "gap")
		}
		for _, e := range part.Events {
			seen = append(seen, fmt.Sprint(e.Key, e.Number))
		}
		at.After, at.Stamp = part.Last, part.LastStamp
	}
	return strings.Join(seen, " ")
}

// want checks what followers get, both from the writer's cache and from the disk.
func (x *fixture) want(key, want string) {
	x.Helper()
	for owner, f := range map[string]*Feed{"current": x.feed, "next": x.open()} {
		if got := x.follow(f, key); got != want {
			x.Errorf("a follower of %q gets %q from the %s owner, want %q", key, got, owner, want)
		}
	}
}

func TestNumbersContinueAfterMove(t *testing.T) {
	x := newFixture(t, "a b")
	x.feed = x.open()
	x.must(x.add("a").Wait())
	x.want("", "a1 b2 a3")
	x.want("a", "a1 a3")
	x.want("c", "")
}

func TestPages(t *testing.T) {
	for _, n := range []int{1, storage.PageSize, storage.PageSize + 1} {
		var want []string
		for i := range n {
			want = append(want, fmt.Sprint("a", i+1))
		}
		x := newFixture(t, strings.Repeat("a ", n))
		x.want("", strings.Join(want, " "))
		x.want("a", strings.Join(want, " "))
	}
}

func TestFollowersWaitForCommit(t *testing.T) {
	x := newFixture(t, "a")
	changed, outcome := make(chan struct{}, 1), make(chan error)
	defer x.feed.Watch(changed)()
	x.db.BeforeSet = func() error { return <-outcome }
	w := x.add("b")
	x.want("", "a1")
	close(outcome)
	x.must(w.Wait())
	if len(changed) == 0 {
		t.Error("the watcher wasn't notified of the commit")
	}
	x.want("", "a1 b2")
}

// A write that was numbered after a failed one fails, too. Otherwise the feed would have a gap.
func TestFailedWriteLeavesNoGap(t *testing.T) {
	x := newFixture(t, "a")
	begun, outcome := make(chan struct{}, 3), make(chan error)
	x.db.BeforeSet = func() error {
		begun <- struct{}{}
		return <-outcome
	}
	x.add("b")
	<-begun
	queued := x.add("c")
	outcome <- errors.New("disk full")
	close(outcome)
	if queued.Wait() == nil {
		t.Error("the write behind a failed one has succeeded")
	}
	x.must(x.add("d").Wait())
	x.want("", "a1 d2")
}

func TestUnacknowledgedWriteKeepsItsNumber(t *testing.T) {
	x := newFixture(t, "a")
	x.db.SetErr = errors.New("connection reset")
	if x.add("b").Wait() == nil {
		t.Fatal("the write has succeeded")
	}
	x.db.SetErr = nil
	x.must(x.add("c").Wait())
	x.want("", "a1 b2 c3")
}

func TestDivergedCursor(t *testing.T) {
	x := newFixture(t, "a b")
	for _, at := range []storeapi.Position{{After: 3}, {After: 2, Stamp: storeapi.StampOf(9)}, {After: 1, Stamp: storeapi.StampOf(9)}} {
		// A former owner's feed may be stale, so it leaves the decision to the next one.
		for isTaken, want := range map[bool]error{false: storeapi.Diverged, true: lease.ErrElsewhere} {
			x.db.IsTaken = isTaken
			if _, err := x.feed.Read(t.Context(), "", at); !errors.Is(err, want) || x.feed.IsQuiet(at) {
				t.Errorf("at %+v, Read() = %v and IsQuiet() = %v, want %v and false", at, err, x.feed.IsQuiet(at), want)
			}
		}
	}
}

func TestTrim(t *testing.T) {
	for _, tt := range []struct {
		name              string
		before, due, keep int64
		want              string
		hasMore           bool
	}{
		{"nothing", 1, 1, 3, "a1 b2 c3", false},
		{"by count", 1, 1, 1, "gap c3", false},
		{"by age", 2, 2, 3, "gap b2 c3", false},
		{"while the clock settles", 2, 3, 3, "gap b2 c3", true},
		{"everything", 4, 4, 3, "gap", false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			x := newFixture(t, "a b c")
			hasMore, err := x.feed.Trim(t.Context(), time.Unix(0, tt.before), time.Unix(0, tt.due), tt.keep)
			if err != nil || hasMore != tt.hasMore {
				t.Errorf("Trim() = %v, %v, want %v", hasMore, err, tt.hasMore)
			}
			x.want("", tt.want)

			// The remaining keys are enough to recover the numbering.
			x.must(x.db.Set(t.Context(), database.Entry{Key: diskkey.FeedBounds + "room", Value: []byte("damaged")}))
			x.feed = x.open()
			x.must(x.add("d").Wait())
			x.want("", tt.want+" d4")
		})
	}
}

func TestDamagedEventIsGap(t *testing.T) {
	x := newFixture(t, "a a a")
	x.must(x.db.Set(t.Context(), database.Entry{Key: x.feed.key(2), Value: []byte("damaged")}))
	x.feed = x.open()
	x.want("", "a1 gap a3")
}

func TestErase(t *testing.T) {
	x := newFixture(t, "a b a a")
	x.must(x.feed.Erase(t.Context(), "a", 3))
	x.want("", "b2 a4")
	x.want("a", "a4")
	for key, value := range x.db.Entries("") {
		if key != x.feed.key(4) && bytes.Contains(value, []byte("data of a")) {
			t.Errorf("the entry %q still has erased data", key)
		}
	}
}
