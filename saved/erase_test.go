package saved_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/examples/saved/chat"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	. "github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

func (x *scriptedRoom) OnReminder(ctx context.Context, name string) error {
	return x.scripts[name](ctx)
}

// TestSlowReminders gives an object more hanging reminders than start at a time. A later one comes all the same, and
// errors name the method that runs.
func TestSlowReminders(t *testing.T) {
	onStage(t, ServeOptions{}, 0, func(s *stage) {
		came, goOn := make(chan struct{}), make(chan struct{})
		defer close(goOn)
		all := []Change{Reminder("last", time.Now().Add(time.Second))}
		for i := range 20 {
			all = append(all, Reminder(fmt.Sprint(i), time.Now()))
			s.scripts[fmt.Sprint(i)] = func(ctx context.Context) error { vat.Go(ctx); <-goOn; return nil }
		}
		s.scripts["last"] = func(context.Context) error { close(came); <-goOn; return nil }
		s.scripts["set"] = func(ctx context.Context) error { return Write(ctx, all...) }
		s.wantSay("-", "set", 1)
		select {
		case <-came:
		case <-time.After(time.Minute):
			s.Fatal("the last reminder has not come")
		}
		ctx, cancel := context.WithTimeout(s.Context(), 10*time.Second)
		defer cancel()
		_, _, err := s.room("a").Read(ctx)
		s.wantError(err, "OnReminder")
	})
}

func (s *stage) keys() (all []string) {
	for key, err := range s.guide.Keys(s.Context(), "room") {
		if all = append(all, key); err != nil {
			s.Fatal(err)
		}
	}
	slices.Sort(all)
	return all
}

// entries returns the keys and values on disk.
func (s *stage) entries() (all string) {
	for e := range s.db.Range(s.Context(), "", "") {
		all += e.Key + string(e.Value)
	}
	return all
}

// TestKeysOfEmptyObjects lists objects that never set a recipe while they have entries or reminders, and no longer.
func TestKeysOfEmptyObjects(t *testing.T) {
	longtests.Slow(t)
	longtests.Extra(t)
	onStage(t, ServeOptions{}, 0, func(s *stage) {
		s.scripts["ring"] = func(context.Context) error { return nil }
		write := func(key string, change Change) {
			s.onRead = func(ctx context.Context) error { return Write(ctx, change) }
			if _, _, err := s.room(key).Read(s.Context()); err != nil {
				s.Fatal(err)
			}
		}
		write("timer", Reminder("ring", time.Now().Add(time.Hour)))
		write("entry", Entries(Entry{Key: "x", Value: []byte{1}}))
		write("zero", Entries(Entry{Key: "x"}))
		write("zero", Recipe(chat.Recipe{}))
		if got := s.keys(); !slices.Equal(got, []string{"entry", "timer", "zero"}) {
			s.Errorf("Keys() = %q at first", got)
		}
		write("entry", Entries(Entry{Key: "x"}))
		time.Sleep(2 * time.Hour)
		if got := s.keys(); !slices.Equal(got, []string{"zero"}) || strings.Contains(s.entries(), "timer") {
			s.Errorf("Keys() = %q, want only the object with a recipe, and no trace of the timer on disk", got)
		}
	})
}

// TestErase erases an object while one of its methods runs. Nothing of it stays on disk, and followers get the events of
// its neighbor in the slot, and of its successor.
func TestErase(t *testing.T) {
	onStage(t, ServeOptions{}, 0, func(s *stage) {
		const key = "customer"
		neighbor := "n"
		for i := 0; storeapi.KeyID("room", neighbor)[0] != storeapi.KeyID("room", key)[0]; i++ {
			neighbor = fmt.Sprint(i)
		}
		say := func(ctx context.Context, key, text string) (uint32, error) { return s.room(key).Say(ctx, text) }
		s.scripts["secret reminder"] = func(ctx context.Context) error { return Write(ctx, Reminder("secret", time.Now().Add(time.Hour))) }
		s.scripts["secret wait"] = func(ctx context.Context) error { vat.Go(ctx); <-ctx.Done(); return nil }
		s.scripts["secret error"] = func(context.Context) error { return errors.New("secret") }
		_, _ = say(s.Context(), key, "secret reminder")
		_, _ = say(s.Context(), neighbor, "kept")
		_, _ = say(vat.WithIdempotencyKey(s.Context(), "k"), key, "secret error")
		running := make(chan error)
		go func() { _, err := say(s.Context(), key, "secret wait"); running <- err }()
		synctest.Wait()
		for range 2 {
			if err := s.guide.Erase(s.Context(), "room", key); err != nil {
				s.Fatal(err)
			}
		}
		if err := <-running; !exc.IsType(err, exc.Disconnected) {
			s.Errorf("the running method = %v, want disconnected", err)
		}
		if disk := s.entries(); strings.Contains(disk, "secret") || strings.Contains(disk, key) || strings.Contains(disk, storeapi.KeyID("room", key)) {
			s.Errorf("the disk still has %q", disk)
		}
		if n, err := say(s.Context(), key, "new"); n != 1 || err != nil {
			s.Errorf("Say() on the next object = %d, %v", n, err)
		}
		var got []string
		for e, err := range s.guide.Follow(s.Context(), "room", "", "") {
			if got = append(got, string(e.Data)); err != nil || len(got) == 2 {
				break
			}
		}
		if !slices.Equal(got, []string{"kept", "new"}) {
			s.Errorf("a follower gets %q", got)
		}
	})
}

// TestEraseFreesKeys erases the object whose idempotency keys fill a slot.
func TestEraseFreesKeys(t *testing.T) {
	onStage(t, ServeOptions{IdempotencyCount: 1}, 0, func(s *stage) {
		s.wantSay("one", "hello", 1)
		if err := s.guide.Erase(s.Context(), "room", "a"); err != nil {
			s.Fatal(err)
		}
		s.wantSay("two", "hello", 1)
	})
}

// TestEraseBlocked erases an object whose method is stuck. The error names the method, and the erasure doesn't happen later.
func TestEraseBlocked(t *testing.T) {
	onStage(t, ServeOptions{}, 0, func(s *stage) {
		goOn := make(chan error)
		s.scripts["stuck"] = func(context.Context) error { return <-goOn }
		go s.wantSay("-", "stuck", 1)
		synctest.Wait()
		ctx, cancel := context.WithTimeout(s.Context(), time.Minute)
		defer cancel()
		err := s.guide.Erase(ctx, "room", "a")
		if s.wantError(err, "Room.say"); !exc.IsType(err, exc.Overloaded) {
			s.Errorf("Erase() = %v, want overloaded", err)
		}
		close(goOn)
		s.wantSay("-", "hello", 2)
	})
}

// TestEraseItself calls Erase from a reminder of the same object, where it would wait for itself.
func TestEraseItself(t *testing.T) {
	onStage(t, ServeOptions{}, 0, func(s *stage) {
		result := make(chan error, 1)
		s.scripts["set"] = func(ctx context.Context) error { return Write(ctx, Reminder("expire", Now(ctx))) }
		s.scripts["expire"] = func(ctx context.Context) error {
			result <- Erase(ctx, nil, "room", "a") // It must fail before it revokes any links.
			return nil
		}
		s.wantSay("-", "set", 1)
		s.wantError(<-result, "can't erase itself")
	})
}
