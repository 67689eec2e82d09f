package activation

import (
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

// DroppedBy returns how many of the recipe and the entries lose such fields in a write. a may be nil. The caller holds
// Object.Updating.
func (a *Activation) DroppedBy(recipe []byte, entries []database.Entry) (count int) {
	if a == nil {
		return 0
	}
	u := &a.unknown
	if u.inRecipe && recipe != nil {
		u.inRecipe, count = false, 1
	}
	for _, e := range entries {
		if u.inEntries[e.Key] && e.Value != nil {
			count++
		}
		delete(u.inEntries, e.Key)
	}
	return count
}

// DropWarnings warns of dropped fields, once for each kind.
type DropWarnings struct{ kinds sync.Map }

func (w *DropWarnings) Warn(log *slog.Logger, kind, object string) {
	if _, hasWarned := w.kinds.LoadOrStore(kind, true); !hasWarned {
		log.Warn("a write has dropped stored fields that this program's schema lacks: upgrade this node, unless you intend that. "+
			"Further cases in this kind aren't logged", "kind", kind, "object", object)
	}
}
