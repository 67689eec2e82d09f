package knownstores

import (
	"log/slog"
	"maps"
	"testing"
	"testing/synctest"
	"time"
)

type memoryFile struct{ text []byte }

func (f *memoryFile) Stores() ([]byte, error)      { return f.text, nil }
func (f *memoryFile) SaveStores(text []byte) error { f.text = text; return nil }

// TestTable follows two stores through sightings and a restart, until they are retired.
func TestTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file, log := &memoryFile{text: []byte(`{"Stores": damaged`)}, slog.New(slog.DiscardHandler)
		table := Open(file, 10*time.Minute, log)
		want := func(when string, want map[string]time.Duration) {
			t.Helper()
			if got := table.All(); !maps.Equal(got, want) {
				t.Errorf("%s: All() = %v, want %v", when, got, want)
			}
		}
		table.SetOpen("a", true)
		table.SetOpen("never open", false)
		table.Merge("a", time.Minute)
		table.Merge("b", 2*time.Minute)
		table.Merge("b", 5*time.Minute)
		table.Merge("retired", 10*time.Minute)
		time.Sleep(time.Minute)
		want("at first", map[string]time.Duration{"a": 0, "b": 3 * time.Minute})

		table.SetOpen("a", false)
		time.Sleep(time.Minute)
		table.SetOpen("a", false)
		table.Close()
		time.Sleep(time.Hour)
		table = Open(file, 10*time.Minute, log)
		want("after a restart", map[string]time.Duration{"a": time.Minute, "b": 4 * time.Minute})

		time.Sleep(6 * time.Minute)
		want("later", map[string]time.Duration{"a": 7 * time.Minute})
		table.Close()
	})
}

// TestCrashesKeepTheCount runs a node for a few minutes at a time, and never closes its table.
func TestCrashesKeepTheCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		text := []byte(`{"Stores": {"retired": 0}}`)
		for run := range 4 {
			file := &memoryFile{text: text}
			table := Open(file, 10*time.Minute, slog.New(slog.DiscardHandler))
			if _, isKnown := table.All()["retired"]; isKnown != (run < 3) {
				t.Errorf("after %d runs of four minutes, All() = %v", run, table.All())
			}
			time.Sleep(4 * time.Minute)
			synctest.Wait()
			text = file.text
			table.Close()
		}
	})
}

// TestShortRunsDontReviveStore restarts a member every five minutes, beside one that stays up.
func TestShortRunsDontReviveStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := slog.New(slog.DiscardHandler)
		steady, file := Open(new(memoryFile), 10*time.Minute, log), new(memoryFile)
		defer steady.Close()
		steady.Merge("retired", 0)
		tell := func(from, to *Table) {
			time.Sleep(time.Millisecond)
			for name, missing := range from.ForMembers() {
				to.Merge(name, missing)
			}
		}
		for run := range 8 {
			brief := Open(file, 10*time.Minute, log)
			tell(brief, steady)
			tell(steady, brief)
			if _, isKnown := steady.All()["retired"]; isKnown != (run < 3) {
				t.Errorf("in run %d, the steady member has %v", run, steady.All())
			}
			time.Sleep(5 * time.Second)
			brief.Close()
			time.Sleep(5 * time.Minute)
		}
	})
}
