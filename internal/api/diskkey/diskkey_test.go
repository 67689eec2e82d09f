package diskkey

import (
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"strings"
	"testing"
)

// These are the keys in existing databases. Add to them, but never change one.
var (
	inShards = map[string]string{
		"Objects": "o", "OwnEntries": "e", "WakeTimes": "t", "WakeQueue": "w", "ReminderLists": "n", "ReminderQueue": "m",
		"Receipts": "i", "ReceiptQueue": "x", "UnfinishedRemovals": "u", "FeedBounds": "b", "Events": "f", "Outbox": "q",
		"Inbox": "d", "Indexes": "j", "Homes": "h", "Incomplete": "!",
		"LastScan": "u", "EventSweeper": "zf", "ReceiptSweeper": "zx", "Probe": "zprobe", "Permits": "zl",
	}
	inReferences = map[string]string{
		"Objects": "o", "References": "r", "RemovedObjects": "g",
		"ReferencesByObject": "i", "ReferencesByOrigin": "c", "ReferencesByRoot": "t", "ReferencesByExpiry": "x",
		"StoreKey": "key", "StoreVersion": "version", "ReferenceSweeper": "z",
	}
)

// TestPinned reads the constants from the source, so that it also fails for one that isn't pinned yet.
func TestPinned(t *testing.T) {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, "diskkey.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	pkg, err := new(types.Config).Check("diskkey", files, []*ast.File{file}, nil)
	if err != nil {
		t.Fatal(err)
	}
	pinned := maps.Clone(inShards)
	maps.Copy(pinned, inReferences)
	for _, name := range pkg.Scope().Names() {
		if got := constant.StringVal(pkg.Scope().Lookup(name).(*types.Const).Val()); got != pinned[name] {
			t.Errorf("%s = %q, but is pinned as %q", name, got, pinned[name])
		}
		delete(pinned, name)
	}
	if len(pinned) > 0 {
		t.Errorf("databases contain keys that are no longer declared: %q", pinned)
	}
}

// TestRangesAreDisjoint checks that a scan of one prefix finds no entries of another type.
func TestRangesAreDisjoint(t *testing.T) {
	shard := maps.Clone(inShards)
	delete(shard, "LastScan") // It is meant to be read with the unfinished removals.
	for _, space := range []map[string]string{shard, inReferences} {
		for name, prefix := range space {
			for other, key := range space {
				if name != other && strings.HasPrefix(key, prefix) {
					t.Errorf("a scan of %s (%q) finds %s (%q)", name, prefix, other, key)
				}
			}
		}
	}
}

// archive.CheckComplete stops reading at the first entry of another type.
func TestIncompleteSortsFirst(t *testing.T) {
	for name, key := range inShards {
		if key < Incomplete {
			t.Errorf("%s (%q) sorts before Incomplete", name, key)
		}
	}
}
