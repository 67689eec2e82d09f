package references_test

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	chat "github.com/vatwork/vatwork/examples/saved/chat/capnpgo"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
	. "github.com/vatwork/vatwork/saved"
)

// TestClockAhead sets the clock of a host two hours ahead for a moment. A reference that expires in an hour ends for its users,
// but can be restored when the clock is right again.
func TestClockAhead(t *testing.T) {
	h := serve(t, configure(t, "host"), Options{})
	uri := h.save(t, "plans", Expires(time.Now().Add(time.Hour)))
	r := restore(t, h.node, uri)
	wantTitle(t, r, "plans")
	inner(h.store).EndExpired(time.Now().Add(2 * time.Hour))
	_, err := read(t.Context(), r)
	wantGone(t, err, "expired")
	again, err := Restore[chat.Room](t.Context(), h.node, uri)
	if err != nil {
		t.Fatal(err)
	}
	defer again.Release()
	wantTitle(t, again, "plans")
}

// TestExpiresInUse lets a reference expire while its holder calls it. No sweep comes to help.
func TestExpiresInUse(t *testing.T) {
	longtests.Extra(t)
	cfg := configure(t, "host")
	h := serve(t, cfg, Options{Idle: time.Hour})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	room, err := Restore[chat.Room](ctx, h.node, h.save(t, "plans", Expires(time.Now().Add(time.Second))))
	defer room.Release()
	for err == nil {
		time.Sleep(10 * time.Millisecond)
		_, err = read(ctx, room)
	}
	wantGone(t, err, "expired")
}

// TestSavedExpired saves a reference whose end has passed already. It is gone from the start, and the log says so.
func TestSavedExpired(t *testing.T) {
	var log bytes.Buffer
	h := serve(t, configure(t, "host"), Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	h.save(t, "plans", Label("in time"), Expires(time.Now().Add(time.Hour)))
	uri, err := h.store.SaveKey(t.Context(), "room", "plans", Label("late"), Expires(time.Now().Add(-time.Hour)))
	if err != nil {
		t.Fatal(err)
	}
	if text := log.String(); strings.Count(text, "has expired before it was saved") != 1 || !strings.Contains(text, "label=late") {
		t.Errorf("the log is %q, want one warning, about the late reference", text)
	}
	_, err = Restore[chat.Room](t.Context(), h.node, uri)
	wantGone(t, err, "expired")
}

// TestExpiredAcrossRestarts runs a store for 90 seconds at a time. Its first reading of the clock deletes nothing, but an
// expired reference doesn't stay forever either.
func TestExpiredAcrossRestarts(t *testing.T) {
	longtests.Extra(t)
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		var store *Store
		sim.Deploy("host", func(ctx context.Context, node *vatwork.Node) (err error) {
			if store, err = Open(ctx, node, Options{}); err == nil {
				opened := store
				t.Cleanup(func() { opened.Close() })
			}
			return err
		})
		uri, err := store.SaveKey(t.Context(), "room", "plans", Expires(time.Now().Add(time.Minute)))
		if err != nil {
			t.Fatal(err)
		}
		for _, wantKept := range []bool{true, false} {
			store.Close()
			time.Sleep(time.Hour)
			sim.Restart("host")
			time.Sleep(90 * time.Second)
			if _, err := inner(store).Find(t.Context(), uri); (err == nil) != wantKept {
				t.Errorf("Find() = %v, want the reference to be stored: %v", err, wantKept)
			}
		}
	})
}
