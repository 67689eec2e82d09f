package api

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/vatwork/vatwork/vat"
)

// Both ends of a handoff know who has introduced them, until the reference is released.
func TestReferences(t *testing.T) {
	inWorld(t, func(w *world) {
		bob := w.at("bob")
		bob.object.keep(bob.connected("carol").AddRef())
		c := w.at("alice").kept("bob")
		if err := note(w.Context(), c, 1); err != nil {
			w.Errorf("Note() = %v", err)
		}
		synctest.Wait()
		handed := func(name string) int {
			all, _ := w.at(name).References(nil, 100)
			return len(slices.DeleteFunc(all, func(r vat.Reference) bool {
				return r.Holder != id("alice") || r.Host != id("carol") || r.Introducer != id("bob")
			}))
		}
		if a, c := handed("alice"), handed("carol"); a != 1 || c != 1 {
			w.Errorf("alice knows %d references that bob has handed over, and carol %d, want 1 each", a, c)
		}
		c.Release()
		synctest.Wait()
		if n := handed("alice") + handed("carol"); n != 0 {
			w.Errorf("%d references are left", n)
		}
		if _, hasMore := w.at("bob").References(func(vat.Reference) bool { return true }, 0); !hasMore {
			w.Error("References(0) = no more, and bob has some")
		}
	}, "alice", "bob", "carol")
}
