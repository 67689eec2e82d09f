package memdb

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/saved/database"
)

func join(s *Server, name string) database.Membership {
	return fixture.Must(s.Connect(name, func() bool { return false }).Join(context.Background(), name))
}

// take renews m until it gets slot 0.
func take(m database.Membership) database.Held {
	for ; ; time.Sleep(m.Interval()) {
		fixture.Must(m.Renew(context.Background(), database.Presence{}))
		if h := fixture.Must(m.Take(context.Background(), []int{0}))[0]; h != nil {
			return h
		}
	}
}

func entry(value string) database.Entry { return database.Entry{Key: "key", Value: []byte(value)} }

// The former owner's lease ends before the takeover, and its write that arrives afterward is fenced off.
func TestTakeoverFencesLateWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(1)
		old := take(join(s, "a"))
		s.Break(Hangs, "a")
		late := make(chan error)
		go func() { late <- old.Set(t.Context(), entry("late")) }()
		next := take(join(s, "b"))
		if old.Err() == nil {
			t.Error("two nodes have a lease at once")
		}
		s.Heal()
		if err := <-late; err == nil || fixture.Must(next.Get(t.Context(), "key")) != nil {
			t.Errorf("the late write was accepted: %v", err)
		}
	})
}

// A write that has failed for its sender can't commit after a read that didn't see it.
func TestAbandonedWriteNeverOvertakes(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			s := New(seed)
			h := take(join(s, "a"))
			s.Break(Hangs)
			if h.Set(t.Context(), entry("abandoned")) == nil {
				t.Fatal("a write succeeded while the database hangs")
			}
			s.Heal()
			first := string(fixture.Must(h.Get(t.Context(), "key")))
			time.Sleep(time.Second)
			if then := string(fixture.Must(h.Get(t.Context(), "key"))); then != first {
				t.Errorf("seed %d: read %q, and then %q", seed, first, then)
			}
		})
	}
}
