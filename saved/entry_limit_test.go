package saved_test

import (
	"context"
	"fmt"
	"testing"

	. "github.com/vatwork/vatwork/saved"
)

// putNotes returns a number of puts, which go through a number of values in turn.
func putNotes(puts, values int) (all []Change) {
	for i := range puts {
		all = append(all, notes.Put(note{At: int64(i % values)}))
	}
	return all
}

// TestLimitCountsValues changes a few values more often than MaxEntries, in one write and in many.
func TestLimitCountsValues(t *testing.T) {
	atShelf(t, "shared", func(s *shelf) {
		for _, how := range ways {
			s.as(how, func(ctx context.Context) error { return Write(ctx, putNotes(MaxEntries+1, 5)...) })
			s.as(how, func(ctx context.Context) error {
				for i := range MaxEntries + 5 {
					if err := StartWrite(ctx, drafts.Put(note{At: int64(i % 5), Text: fmt.Sprint(how, i)})); err != nil {
						return err
					}
				}
				return nil
			})
			s.in("a", func(ctx context.Context) error {
				all, _, err := drafts.List(ctx, Query{})
				if len(all) != 5 {
					t.Errorf("a %s has left %d values, want 5", how, len(all))
				}
				for i, n := range all {
					if want := fmt.Sprint(how, MaxEntries+i); n.Text != want {
						t.Errorf("the value %d is %q, want %q", i, n.Text, want)
					}
				}
				return err
			})
		}
	})
}
