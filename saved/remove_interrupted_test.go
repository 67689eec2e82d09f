package saved_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/api/diskkey"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/internal/testutil/walletapi"
	"github.com/vatwork/vatwork/nodetest"
	. "github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/saved/archive"
	"github.com/vatwork/vatwork/saved/internal/home"
	"github.com/vatwork/vatwork/saved/internal/storage"
)

// A stubbornFile outlasts its nodes, counts the objects that they scan, and can intercept the deletion of an object's entries.
type stubbornFile struct {
	Database
	onDelete atomic.Pointer[func() error]
	scanned  atomic.Int64
}

func (f *stubbornFile) Close() error { return nil }

func (f *stubbornFile) Set(ctx context.Context, entries ...Entry) error {
	if hook := f.onDelete.Load(); hook != nil && entries[0].Key[1] == 'e' && entries[0].Value == nil {
		if err := (*hook)(); err != nil {
			return err
		}
	}
	return f.Database.Set(ctx, entries...)
}

func (f *stubbornFile) Range(ctx context.Context, prefix, after string) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		for e, err := range f.Database.Range(ctx, prefix, after) {
			if strings.HasPrefix(e.Key[1:], diskkey.Objects) {
				f.scanned.Add(1)
			}
			if !yield(e, err) {
				return
			}
		}
	}
}

// A removalSite serves diaries from a stubbornFile.
type removalSite struct {
	*shelf
	file *stubbornFile
}

func atRemovalSite(t *testing.T, f func(removalSite)) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		db, err := OpenFile(filepath.Join(t.TempDir(), "objects.db"))
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		s := removalSite{&shelf{T: t, sim: sim}, &stubbornFile{Database: db}}
		sim.Deploy("host", func(ctx context.Context, node *vatwork.Node) error {
			open := func(context.Context, walletapi.Funds) (walletapi.WalletServer, error) { return diary{run: &s.run}, nil }
			_, err := Serve(ctx, node, ServeOptions{Shared: &home.SoleOwner{Database: s.file}}, Implement(diaries, walletapi.WalletMethods, open))
			return err
		})
		defer func() { sim.Node("host").Close() }()
		f(s)
	})
}

func (s removalSite) check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// fileKey returns the key of a diary's entry in the file.
func fileKey(letter, key string) string {
	id := storeapi.KeyID(diaries.Name(), key)
	return string([]byte{byte(storeapi.SlotOf(id))}) + letter + id
}

// interrupt leaves a diary half removed. An earlier release doesn't list it as unfinished.
func (s removalSite) interrupt(key string, isEarlier bool) {
	s.write(key, putNotes(MaxEntries+1, MaxEntries+1)...)
	s.file.onDelete.Store(new(func() error { return errors.New("the disk is full") }))
	if s.try(s.Context(), key, Remove) == nil {
		s.Fatal("Remove was not interrupted")
	}
	s.file.onDelete.Store(nil)
	if isEarlier {
		s.check(s.file.Set(s.Context(), Entry{Key: fileKey("u", key)}))
	}
}

// wantEntries checks the number of entries that a diary has in the file.
func (s removalSite) wantEntries(key string, want int) {
	s.Helper()
	got := map[string]int{}
	for e, err := range s.file.Database.Range(s.Context(), "", "") {
		if s.check(err); strings.Contains(e.Key, storeapi.KeyID(diaries.Name(), key)) {
			got[e.Key[1:2]]++
			want--
		}
	}
	if want != 0 {
		s.Errorf("the diary %q has %d entries too many: %v", key, -want, got)
	}
}

// TestInterruptedRemoval never opens the removed object again. Its entries are deleted all the same, and no others.
func TestInterruptedRemoval(t *testing.T) {
	longtests.Extra(t)
	longtests.Slow(t)
	removeKind := func(isServed func(string) bool) func(removalSite) {
		return func(s removalSite) {
			s.check(s.sim.Node("host").Close())
			_, err := archive.RemoveKind(s.Context(), archive.Files{Objects: s.file}, diaries.Name(), archive.Options{IsServed: isServed})
			s.check(err)
		}
	}
	wait := func(removalSite) { time.Sleep(61 * time.Second) }
	restart := func(s removalSite) { s.sim.Restart("host"); wait(s) }
	cases := map[string]struct {
		isEarlier bool
		then      func(removalSite)
		bystander int
	}{
		"by the same node":                  {false, wait, 2},
		"by its successor":                  {false, restart, 2},
		"of an earlier release":             {true, restart, 2},
		"by RemoveKind":                     {false, removeKind(func(string) bool { return false }), 0},
		"of an earlier release, RemoveKind": {true, removeKind(nil), 0},
	}
	for _, name := range slices.Sorted(maps.Keys(cases)) {
		t.Run(name, func(t *testing.T) {
			atRemovalSite(t, func(s removalSite) {
				wait(s) // The node has checked its shards.
				s.write("bystander", notes.Put(note{}))
				s.interrupt("a", cases[name].isEarlier)
				cases[name].then(s)
				s.wantEntries("a", 0)
				s.wantEntries("bystander", cases[name].bystander)
			})
		})
	}
}

// TestCreateDuringRemoval uses a key again while the node deletes the entries of its last object.
func TestCreateDuringRemoval(t *testing.T) {
	longtests.Extra(t)
	atRemovalSite(t, func(s removalSite) {
		s.interrupt("a", false)
		s.sim.Restart("host")
		deleting := make(chan struct{})
		s.file.onDelete.Store(new(func() error {
			s.file.onDelete.Store(nil)
			close(deleting)
			time.Sleep(time.Second)
			return nil
		}))
		select {
		case <-deleting:
		case <-time.After(2 * time.Minute):
			t.Fatal("the node doesn't finish the removal")
		}
		s.write("a", notes.Put(note{}))
		time.Sleep(2 * time.Minute)
		s.wantEntries("a", 2)
	})
}

// TestScanForMarks restarts a node with a large shard. It scans that at most once a day, and finishes its own removals sooner.
func TestScanForMarks(t *testing.T) {
	longtests.Slow(t)
	longtests.Extra(t)
	atRemovalSite(t, func(s removalSite) {
		var neighbors []Entry
		for i := range 2 * storage.PageSize {
			e, err := storage.ObjectEntry(fmt.Sprintf("%016d", i), storeapi.Object{Kind: "other", Key: fmt.Sprint(i)})
			s.check(err)
			neighbors = append(neighbors, Entry{Key: fileKey("", "a")[:1] + e.Key, Value: e.Value})
		}
		s.check(s.file.Set(s.Context(), neighbors...))
		time.Sleep(61 * time.Second)
		for _, isEarlier := range []bool{false, true} {
			s.interrupt("a", isEarlier)
			s.file.scanned.Store(0)
			s.sim.Restart("host")
			time.Sleep(2 * time.Minute)
			if n := s.file.scanned.Load(); n > 0 {
				t.Errorf("a takeover has read %d objects", n)
			}
			if isEarlier {
				s.sim.Advance(24 * time.Hour)
				time.Sleep(2 * time.Minute)
			}
			s.wantEntries("a", 0)
		}
	})
}
