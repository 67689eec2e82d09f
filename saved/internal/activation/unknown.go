package activation

import (
	"context"
	"log/slog"
	"sync"

	"github.com/vatwork/vatwork/saved/database"
)

// A program drops the fields that its schema lacks when it rewrites a newer program's data. Upgrades rely on that, so it is
// only reported.

const maxUnknown = 10_000 // values with unknown fields that an active object remembers; beyond: rewriting earlier ones isn't counted

// unknownFields says which of the stored data that an activation has read has such fields. Object.Updating guards it.
type unknownFields struct {
	inRecipe  bool
	inEntries map[string]bool

	// A method changes a value's key by deleting the value and putting another, in any order and any number of writes.
	writer         *methodContext // the last method that has written
	deleted, added int            // its values that don't make up such a pair yet; only deleted ones have unknown fields
}

// NoteUnknownFields records that an entry, or the recipe if key is "", has fields that the program doesn't know.
func (a *Activation) NoteUnknownFields(key string) {
	a.Object.Updating.Lock()
	defer a.Object.Updating.Unlock()
	u := &a.unknown
	if key == "" {
		u.inRecipe = true
		return
	}
	if u.inEntries == nil || len(u.inEntries) == maxUnknown {
		u.inEntries = map[string]bool{}
	}
	u.inEntries[key] = true
}

// DroppedBy returns how many of the recipe and the entries lose such fields in a write of the method with ctx. isValue
// tells the keys of collections from others. The caller holds Object.Updating.
func DroppedBy(ctx context.Context, recipe []byte, entries []database.Entry, isValue func(key string) bool) (count int) {
	a := Of(ctx)
	if a == nil {
		return 0
	}
	u := &a.unknown
	if u.inRecipe && recipe != nil {
		u.inRecipe, count = false, 1
	}
	if u.inEntries == nil {
		return count
	}
	if method := methodOf(ctx); u.writer != method {
		u.writer, u.deleted, u.added = method, 0, 0
	}
	for _, e := range entries {
		switch isUnknown := u.inEntries[e.Key]; {
		case isUnknown && e.Value != nil:
			count++
		case isUnknown:
			u.deleted++
		case e.Value != nil && isValue(e.Key):
			u.added++
		}
		delete(u.inEntries, e.Key)
	}
	moved := min(u.deleted, u.added)
	u.deleted, u.added = u.deleted-moved, u.added-moved
	return count + moved
}

// DropWarnings warns of dropped fields, once for each kind.
type DropWarnings struct{ kinds sync.Map }

func (w *DropWarnings) Warn(log *slog.Logger, kind, object string) {
	if _, hasWarned := w.kinds.LoadOrStore(kind, true); !hasWarned {
		log.Warn("a write has dropped stored fields that this program's schema lacks: upgrade this node, unless you intend that. "+
			"Further cases in this kind aren't logged", "kind", kind, "object", object)
	}
}
