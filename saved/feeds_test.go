package saved

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/saved/chat"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/saved/internal/home"
	"github.com/vatwork/vatwork/vat/ref"
)

// A loudRoom emits each word that is said.
type loudRoom struct{ chat.RoomServer }

func (loudRoom) Say(ctx context.Context, text string) (uint32, error) {
	if text == "remove" {
		return 0, Remove(ctx)
	}
	var events []Change
	for word := range strings.FieldsSeq(text) {
		events = append(events, Emit(chat.Recipe{Title: word}))
	}
	return 0, Write(ctx, events...)
}

func serveLoud(t *testing.T, node *vatwork.Node, o ServeOptions) *Service {
	t.Helper()
	s, err := Serve(t.Context(), node, o, KindOf("room", chat.RoomMethods, func(context.Context, chat.Recipe) (chat.RoomServer, error) { return loudRoom{}, nil }))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func shout(t *testing.T, node *vatwork.Node, key, text string) {
	t.Helper()
	if _, err := At[chat.Room](node, "room", key).Say(t.Context(), text); err != nil {
		t.Fatal(err)
	}
}

// wantWords expects the next events of a feed, as keys and words, and returns the cursor after them. "missed" stands for that error.
func wantWords(t *testing.T, feed iter.Seq2[Event, error], want ...string) (cursor string) {
	t.Helper()
	var got []string
	for event, err := range feed {
		var word chat.Recipe
		if errors.Is(err, Missed) {
			got = append(got, "missed")
		} else if err := errors.Join(err, event.Read(&word)); err != nil {
			t.Fatal(err)
		} else {
			got = append(got, event.Key+":"+word.Title)
		}
		if cursor = event.Cursor; len(got) == len(want) {
			break
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("the feed has %q, want %q", got, want)
	}
	return cursor
}

// twinOf returns another key in the same slot.
func twinOf(key string) string {
	for i := 0; ; i++ {
		if twin := fmt.Sprint(i); storeapi.SlotOf(storeapi.KeyID("room", twin)) == storeapi.SlotOf(storeapi.KeyID("room", key)) {
			return twin
		}
	}
}

// TestFollow goes on from cursors, after the object was removed and the service has started again.
func TestFollow(t *testing.T) {
	ctx, node, twin := t.Context(), start(t, configure(t, "one")), twinOf("a")
	service := serveLoud(t, node, ServeOptions{})
	shout(t, node, "a", "one two")
	ofAll := wantWords(t, Follow(ctx, node, "room", ""), "a:one")
	ofOne := wantWords(t, FollowKey(ctx, node, "room", "a", ""), "a:one", "a:two")
	shout(t, node, twin, "three")
	shout(t, node, "a", "remove")
	latest, err := Latest(ctx, node, "room", "")
	if err := errors.Join(err, service.Close()); err != nil {
		t.Fatal(err)
	}
	serveLoud(t, node, ServeOptions{})
	shout(t, node, "a", "four")
	wantWords(t, Follow(ctx, node, "room", ofAll), "a:two", twin+":three", "a:four")
	wantWords(t, FollowKey(ctx, node, "room", "a", ofOne), "a:four")
	wantWords(t, Follow(ctx, node, "room", latest), "a:four")
}

// TestFollowLong reads more events than fit into one answer.
func TestFollowLong(t *testing.T) {
	node := start(t, configure(t, "one"))
	serveLoud(t, node, ServeOptions{})
	var words, want []string
	for i := range MaxEvents {
		word := fmt.Sprint(i, strings.Repeat("x", 3*i))
		words, want = append(words, word), append(want, "a:"+word)
	}
	shout(t, node, "a", strings.Join(words, " "))
	wantWords(t, Follow(t.Context(), node, "room", ""), want...)
}

// TestFeedRefusals gives writes and followers what they can't use.
func TestFeedRefusals(t *testing.T) {
	ctx, node := t.Context(), start(t, configure(t, "one"))
	first := serveLoud(t, node, ServeOptions{})
	_, err := At[chat.Room](node, "room", "a").Say(ctx, "fine "+strings.Repeat("x", MaxEventBytes))
	wantError(t, err, "at most 65536")
	_, err = At[chat.Room](node, "room", "a").Say(ctx, strings.Repeat("x ", MaxEvents+1))
	wantError(t, err, "at most 1000")
	shout(t, node, "a", "one")
	cursor := wantWords(t, Follow(ctx, node, "room", ""), "a:one")
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(node.Data() + "/objects.db"); err != nil {
		t.Fatal(err)
	}
	serveLoud(t, node, ServeOptions{Shared: &home.SoleOwner{Database: open(t, t.TempDir()+"/other.db")}})
	for _, tt := range []struct {
		feed iter.Seq2[Event, error]
		want string
	}{
		{Follow(ctx, node, "room", cursor), "ahead of the feed"},
		{Follow(ctx, node, "hall", cursor), "no cursor of this feed"},
		{Follow(ctx, node, "room", cursor[:len(cursor)-4]), "no cursor of this feed"},
		{Follow(ctx, node, "room", "?"), "no cursor of this feed"},
		{FollowKey(ctx, node, "room", "a", cursor), "no cursor of this feed"},
		{FollowKey(ctx, node, "room", "", ""), "a key of 0 bytes"},
	} {
		for _, err := range tt.feed {
			wantError(t, err, tt.want)
		}
	}
}

// awaitEvents waits until a file has no more than some events in the slot of the room a.
func awaitEvents(t *testing.T, db Database, most int) {
	for left := most + 1; left > most; time.Sleep(time.Millisecond) {
		left = 0
		for e := range db.Range(t.Context(), storeapi.KeyID("room", "a")[:1]+"froom/", "") {
			if len(e.Value) > 0 {
				left++
			}
		}
	}
}

// TestOldEvents removes events by number and by age. A follower that has not read them is told, and can go on.
func TestOldEvents(t *testing.T) {
	longtests.Slow(t)
	for name, tt := range map[string]struct {
		ServeOptions
		kept []string
	}{"by number": {ServeOptions{EventCount: 2}, []string{"a:three", "a:four"}}, "by age": {ServeOptions{EventAge: time.Nanosecond}, nil}} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				ctx, node, path := t.Context(), start(t, configure(t, "one")), t.TempDir()+"/objects.db"
				db := open(t, path)
				before := serveLoud(t, node, ServeOptions{Shared: &home.SoleOwner{Database: db}})
				shout(t, node, "a", "one two three four")
				cursor := wantWords(t, Follow(ctx, node, "room", ""), "a:one")
				if err := before.Close(); err != nil {
					t.Fatal(err)
				}
				db = open(t, path)
				tt.Idle, tt.Shared = time.Millisecond, &home.SoleOwner{Database: db}
				trimming := serveLoud(t, node, tt.ServeOptions)
				awaitEvents(t, db, len(tt.kept))
				if err := trimming.Close(); err != nil {
					t.Fatal(err)
				}
				serveLoud(t, node, ServeOptions{Shared: &home.SoleOwner{Database: open(t, path)}})
				shout(t, node, "a", "five")
				want := append(tt.kept, "a:five")
				wantWords(t, Follow(ctx, node, "room", ""), want...)
				wantWords(t, Follow(ctx, node, "room", cursor), append([]string{"missed"}, want...)...)
				wantWords(t, Follow(ctx, node, "room", wantWords(t, Follow(ctx, node, "room", cursor), "missed")), want...)
			})
		})
	}
}

// TestWatchKeys changes objects while the loop is busy with them. Their events are coalesced, so each key is yielded once more.
func TestWatchKeys(t *testing.T) {
	simulate(t, func(t *testing.T) {
		node := start(t, configure(t, "one"))
		serveLoud(t, node, ServeOptions{})
		shout(t, node, "a", "old")
		var got []string
		for key, err := range WatchKeys(t.Context(), node, "room") {
			if err != nil {
				t.Fatal(err)
			}
			if got = append(got, key); key == "last" {
				break
			}
			switch len(got) {
			case 1, 2:
				shout(t, node, "a", strings.Repeat("new ", 100))
			case 3:
				shout(t, node, "last", "new")
			}
			time.Sleep(10 * time.Second) // The loop stays busy until the events have arrived.
		}
		if want := []string{"a", "a", "a", "last"}; !slices.Equal(got, want) {
			t.Errorf("WatchKeys() yields %q for 200 events of one object, want %q", got, want)
		}
	})
}

// TestDamagedEvent damages an event, so that it can't be read, or has the number of another. Followers miss that one, and get the others once.
func TestDamagedEvent(t *testing.T) {
	for name, value := range map[string][]byte{
		"no event": []byte("damaged"), "earlier number": marshaled(t, &storeapi.Event{Number: 1}), "later number": marshaled(t, &storeapi.Event{Number: 9}),
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				node, cursor := serveDamaged(t, "froom/\x00\x00\x00\x00\x00\x00\x00\x02", value)
				wantWords(t, Follow(t.Context(), node, "room", cursor), "missed", "a:three")
			})
		})
	}
}

func marshaled(t *testing.T, x ref.Struct) []byte {
	value, err := ref.Marshal(x)
	if err != nil {
		t.Fatal(err)
	}
	return value
}

// serveDamaged lets the room a say one, two and three, replaces an entry in its slot, and serves it again. It returns the cursor after the first word.
func serveDamaged(t *testing.T, key string, value []byte) (_ *vatwork.Node, cursor string) {
	t.Helper()
	ctx, node, path := t.Context(), start(t, configure(t, "one")), t.TempDir()+"/objects.db"
	db := open(t, path)
	before := serveLoud(t, node, ServeOptions{Shared: &home.SoleOwner{Database: db}})
	shout(t, node, "a", "one two three")
	cursor = wantWords(t, Follow(ctx, node, "room", ""), "a:one")
	damaged := Entry{Key: storeapi.KeyID("room", "a")[:1] + key, Value: value}
	if old, err := db.Get(ctx, damaged.Key); old == nil {
		t.Fatalf("the slot has no entry %q: %v", key, err)
	}
	if err := errors.Join(db.Set(ctx, damaged), before.Close()); err != nil {
		t.Fatal(err)
	}
	serveLoud(t, node, ServeOptions{Shared: &home.SoleOwner{Database: open(t, path)}})
	return node, cursor
}

// TestDamagedBounds damages the entry that has the number of the last event. The feed goes on with the right number.
func TestDamagedBounds(t *testing.T) {
	for name, value := range map[string][]byte{"no bounds": []byte("damaged"), "impossible": marshaled(t, &storeapi.Bounds{Removed: 9, Last: 3})} {
		t.Run(name, func(t *testing.T) {
			node, cursor := serveDamaged(t, "broom", value)
			shout(t, node, "a", "four")
			wantWords(t, Follow(t.Context(), node, "room", cursor), "a:two", "a:three", "a:four")
		})
	}
}

// TestDamagedBoundsOfEmptyFeed damages the bounds after all events have gone by age. A follower that has seen them gets all new ones.
func TestDamagedBoundsOfEmptyFeed(t *testing.T) {
	ctx, node, path := t.Context(), start(t, configure(t, "one")), t.TempDir()+"/objects.db"
	before := serveLoud(t, node, ServeOptions{Shared: &home.SoleOwner{Database: open(t, path)}})
	shout(t, node, "a", "one two")
	cursor := wantWords(t, Follow(ctx, node, "room", ""), "a:one", "a:two")
	if err := before.Close(); err != nil {
		t.Fatal(err)
	}
	db := open(t, path)
	trimming := serveLoud(t, node, ServeOptions{Idle: time.Millisecond, EventAge: time.Nanosecond, Shared: &home.SoleOwner{Database: db}})
	awaitEvents(t, db, 0)
	if err := errors.Join(db.Set(ctx, Entry{Key: storeapi.KeyID("room", "a")[:1] + "broom", Value: []byte("damaged")}), trimming.Close()); err != nil {
		t.Fatal(err)
	}
	serveLoud(t, node, ServeOptions{Shared: &home.SoleOwner{Database: open(t, path)}})
	shout(t, node, "a", "three four five")
	wantWords(t, Follow(ctx, node, "room", cursor), "a:three")
	wantWords(t, Follow(ctx, node, "room", ""), "a:three")
}

// TestDamagedBoundsWithoutEvents damages the bounds of a feed that has no entry left to count. It must not number its events from one again,
// and followers learn why they can't go on.
func TestDamagedBoundsWithoutEvents(t *testing.T) {
	node, db := start(t, configure(t, "one")), open(t, t.TempDir()+"/objects.db")
	if err := db.Set(t.Context(), Entry{Key: storeapi.KeyID("room", "a")[:1] + "broom", Value: []byte("damaged")}); err != nil {
		t.Fatal(err)
	}
	serveLoud(t, node, ServeOptions{Shared: &home.SoleOwner{Database: db}})
	_, err := At[chat.Room](node, "room", "a").Say(t.Context(), "one")
	wantError(t, err, "lost the number of its last event")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, err := range Follow(ctx, node, "room", "") {
		wantError(t, err, "lost the number of its last event")
	}
}
