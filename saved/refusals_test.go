package saved_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/rooms/roomapi"
	"github.com/vatwork/vatwork/examples/saved/chat"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

// A writingRoom writes the changes that its test has chosen.
type writingRoom struct {
	chat.RoomServer
	changes *[]saved.Change
}

func (r writingRoom) Say(ctx context.Context, how string) (uint32, error) {
	if how == "StartWrite" {
		return 0, saved.StartWrite(ctx, *r.changes...)
	}
	return 0, saved.Write(ctx, *r.changes...)
}

func (writingRoom) OnReminder(context.Context, string) error { return nil }

// serveWritingRooms returns a member that hosts nothing, so that errors cross the network.
func serveWritingRooms(t *testing.T, sim *nodetest.Simulation, changes *[]saved.Change) (*vatwork.Node, *saved.Index[chat.Recipe]) {
	host := sim.Start("host")
	rooms := saved.KindOf("room", chat.RoomMethods, func(context.Context, chat.Recipe) (chat.RoomServer, error) { return writingRoom{changes: changes}, nil })
	byLine := saved.IndexOf(rooms, "line", 1, func(r chat.Recipe) (keys []saved.IndexKey) {
		for _, line := range r.Lines {
			keys = append(keys, saved.IndexKey{line})
		}
		return keys
	})
	if _, err := saved.Serve(t.Context(), host, saved.ServeOptions{Shared: sim.Database(host)}, rooms); err != nil {
		t.Fatal(err)
	}
	return sim.Start("member"), byLine
}

func firstError[T any](all iter.Seq2[T, error]) error {
	for _, err := range all {
		return err
	}
	return nil
}

// TestRefusalsHaveCodes passes on input that a program's users can send.
func TestRefusalsHaveCodes(t *testing.T) {
	longtests.Slow(t)
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		var changes []saved.Change
		node, byLine := serveWritingRooms(t, sim, &changes)
		ctx, long, later := t.Context(), strings.Repeat("x", 1<<20+1), time.Now().Add(time.Hour)
		want := func(code vat.ErrorCode, name string, err error) {
			t.Helper()
			if !errors.Is(err, code) || strings.Contains(err.Error(), string(code)) {
				t.Errorf("%s: got %v with the code %q, want %q", name, err, vat.CodeOf(err), code)
			}
		}
		say := func(ctx context.Context, key, how string) error {
			_, err := saved.At[chat.Room](node, "room", key).Say(ctx, how)
			return err
		}
		refused := func(code vat.ErrorCode, name string, all ...saved.Change) {
			t.Helper()
			changes = all
			want(code, name, say(ctx, name, "Write"))
			want(code, name+" with StartWrite", say(ctx, name, "StartWrite"))
			want(code, name+" with an idempotency key", say(vat.WithIdempotencyKey(ctx, "key"), name, "Write"))
		}
		var reminders []saved.Change
		for i := range 101 {
			reminders = append(reminders, saved.Reminder(fmt.Sprint(i), later))
		}
		refused(saved.LimitExceeded, "a large state", saved.Recipe(chat.Recipe{Title: long}))
		refused(saved.LimitExceeded, "a long index key", saved.Recipe(chat.Recipe{Lines: []string{long[:2000]}}))
		refused(saved.LimitExceeded, "many index keys", saved.Recipe(chat.Recipe{Lines: slices.Repeat([]string{"x"}, 1001)}))
		refused(saved.LimitExceeded, "101 reminders", reminders...)
		refused(saved.InvalidArgument, "a reminder without a name", saved.Reminder("", later))
		refused(saved.InvalidArgument, "a distant reminder", saved.Reminder("a", later.AddDate(500, 0, 0)))
		refused(saved.LimitExceeded, "a large entry", saved.Entries(saved.Entry{Value: []byte(long)}))
		refused(saved.LimitExceeded, "many entries", saved.Entries(saved.DistinctEntries(saved.MaxEntries+1)...))
		refused(saved.LimitExceeded, "a large event", saved.EmitBytes([]byte(long)))
		refused(saved.LimitExceeded, "many events", slices.Repeat([]saved.Change{saved.EmitBytes(nil)}, saved.MaxEvents+1)...)
		send := func(key, text string, count int) saved.Change {
			return saved.Send(func(ctx context.Context) (err error) {
				for range count {
					err = saved.At[roomapi.Room](sim.Node("host"), "unserved", key).Remind(ctx, text, 0)
				}
				return err
			})
		}
		refused(saved.InvalidArgument, "a receiver without a key", send("", "", 1))
		refused(saved.LimitExceeded, "a large message", send("a", long, 1))
		refused(saved.LimitExceeded, "many messages", send("a", "", saved.MaxMessages+1))
		changes = []saved.Change{send("a", "", saved.MaxMessages)}
		var full error
		for range 20 {
			if full = say(ctx, "spammer", "Write"); full != nil {
				break
			}
		}
		want(saved.LimitExceeded, "a full outbox", full)

		changes = nil
		want(saved.InvalidArgument, "an empty key", say(ctx, "", "Write"))
		want(saved.InvalidArgument, "a long key", saved.Erase(ctx, node, "room", long))
		want(saved.InvalidArgument, "a long idempotency key", say(vat.WithIdempotencyKey(ctx, long[:300]), "a", "Write"))
		want(saved.InvalidArgument, "a negative limit", firstError(byLine.Find(ctx, node, saved.Query{Limit: -1})))
		want(saved.LimitExceeded, "a long prefix", firstError(byLine.Find(ctx, node, saved.Query{Prefix: long})))
		want(saved.InvalidCursor, "a query's cursor", firstError(byLine.Find(ctx, node, saved.Query{After: "stale"})))
		want(saved.InvalidCursor, "a feed's cursor", firstError(saved.Follow(ctx, node, "room", "stale")))
		_, err := saved.Restore[chat.Room](ctx, node, "no URI")
		want(saved.InvalidArgument, "a URI", err)
		store, err := saved.Open(ctx, sim.Node("host"), saved.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		_, err = saved.SaveLink(ctx, node, "room", "a", saved.Label(long[:300]))
		want(saved.LimitExceeded, "a long label", err)
	})
}

// TestAbandonedErase gives up while the node removes an object's entries. The node still erases its events.
func TestAbandonedErase(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		var changes []saved.Change
		node, _ := serveWritingRooms(t, sim, &changes)
		write := func(key string, all ...saved.Change) {
			changes = all
			if _, err := saved.At[chat.Room](node, "room", key).Say(t.Context(), "Write"); err != nil {
				t.Fatal(err)
			}
		}
		for page := range 20 {
			entries := make([]saved.Entry, saved.MaxEntries)
			for i := range entries {
				entries[i] = saved.Entry{Key: fmt.Sprint(page, "/", i), Value: []byte{1}}
			}
			write("large", saved.Entries(entries...), saved.EmitBytes([]byte("secret")))
		}
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		defer cancel()
		if err := saved.Erase(ctx, sim.Node("host"), "room", "large"); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("Erase returns %v before the caller has given up", err)
		}
		time.Sleep(time.Second)
		write("large", saved.EmitBytes([]byte("new")))
		for e, err := range saved.FollowKey(t.Context(), node, "room", "large", "") {
			if err != nil || string(e.Data) != "new" {
				t.Errorf("the first event is %q: %v", e.Data, err)
			}
			break
		}
	})
}
