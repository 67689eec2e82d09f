package knownstores

import (
	"bytes"
	"cmp"
	"encoding/json"
	"log/slog"
	"maps"
	"sync"
	"time"
)

const maxStores = 1024 // stores of saved references that a node remembers; beyond: Erase covers further ones only while they have a name

const savesPerHold = 20

// A File holds a Table between two runs of its node.
type File interface {
	Stores() ([]byte, error)
	SaveStores([]byte) error
}

// A Table lists the stores that are open, or have been missing for less than its hold time. Only time in which the node runs
// counts, so a restart of the whole cluster retires no store. A nil Table remembers nothing.
type Table struct {
	file File
	hold time.Duration
	log  *slog.Logger

	mu           sync.Mutex
	missingSince map[string]time.Time // by the store's name; zero while it is open
	inherited    map[string]time.Time // missingSince as it was after the first restart: see ForMembers

	saving   sync.Mutex // guards the fields below, and is locked before mu
	saved    []byte
	isClosed bool
}

// savedTable is the content of the file, in JSON.
type savedTable struct {
	Stores map[string]time.Duration // how long each has been missing

	Inherited map[string]time.Time `json:",omitempty"`
}

// Open returns the table that the node saved in its last run. A damaged file doesn't prevent a start, because other members
// have the same entries.
func Open(file File, hold time.Duration, log *slog.Logger) *Table {
	t := &Table{file: file, hold: hold, log: log, missingSince: map[string]time.Time{}, inherited: map[string]time.Time{}}
	var saved savedTable
	text, err := file.Stores()
	if len(text) > 0 {
		err = json.Unmarshal(text, &saved)
	}
	if err != nil {
		log.Error("cannot read the known stores of saved references: this node relies on the other members for them", "err", err)
	}
	t.saved = text
	for name, missing := range saved.Stores {
		t.Merge(name, missing)
	}
	t.mu.Lock()
	for name, since := range t.missingSince {
		t.inherited[name] = cmp.Or(saved.Inherited[name], since)
	}
	t.mu.Unlock()
	if len(saved.Stores) > 0 {
		t.Save()
	}
	return t
}

// SetOpen records whether some member has the store open. It doesn't block.
func (t *Table) SetOpen(name string, isOpen bool) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	since, isKnown := t.missingSince[name]
	if isOpen {
		t.setLocked(name, time.Time{})
		delete(t.inherited, name)
	} else if isKnown && since.IsZero() {
		t.setLocked(name, time.Now())
	}
}

// Merge adds a store that another member, or an earlier run, has missed for the given time. The latest sighting counts.
func (t *Table) Merge(name string, missing time.Duration) {
	if t == nil || missing < 0 || missing >= t.hold {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	known, isKnown := t.missingSince[name]
	since := time.Now().Add(-missing)
	if !isKnown || !known.IsZero() && since.After(known) {
		t.setLocked(name, since)
	}
	if first, ok := t.inherited[name]; ok && since.After(first) {
		t.inherited[name] = since
	}
}

func (t *Table) setLocked(name string, since time.Time) {
	t.forgetRetiredLocked()
	if _, isKnown := t.missingSince[name]; !isKnown && len(t.missingSince) >= maxStores {
		return
	}
	t.missingSince[name] = since
	if !since.IsZero() {
		t.saveWhileMissing(name, since)
	}
}

// saveWhileMissing saves the table periodically until a store is retired or seen again. Otherwise each crash would restart its hold time.
func (t *Table) saveWhileMissing(name string, since time.Time) {
	time.AfterFunc(min(t.hold/savesPerHold, t.hold-time.Since(since)), func() {
		t.Save()
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.missingSince[name].Equal(since) && time.Since(since) < t.hold {
			t.saveWhileMissing(name, since)
		}
	})
}

func (t *Table) forgetRetiredLocked() {
	maps.DeleteFunc(t.missingSince, func(_ string, since time.Time) bool { return !since.IsZero() && time.Since(since) >= t.hold })
	maps.DeleteFunc(t.inherited, func(name string, _ time.Time) bool { return t.missingSince[name].IsZero() })
}

// All returns how long each store has been missing, which is 0 for an open one.
func (t *Table) All() map[string]time.Duration {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.forgetRetiredLocked()
	all := make(map[string]time.Duration, len(t.missingSince))
	for name, since := range t.missingSince {
		all[name] = 0
		if !since.IsZero() {
			all[name] = time.Since(since)
		}
	}
	return all
}

// ForMembers is like All, but also counts the time for which the node has been down, except for its first restart. Otherwise a member
// that runs only now and then would keep bringing a retired store back to the others.
func (t *Table) ForMembers() map[string]time.Duration {
	if t == nil {
		return nil
	}
	all := t.All()
	for name, since := range t.copyInherited() {
		if all[name] = max(all[name], time.Since(since)); all[name] >= t.hold {
			delete(all, name)
		}
	}
	return all
}

func (t *Table) copyInherited() map[string]time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.inherited)
}

// Save writes the file if the table has changed. It only logs an error.
func (t *Table) Save() {
	t.saving.Lock()
	defer t.saving.Unlock()
	all := t.All()
	if t.isClosed || len(all) == 0 && len(t.saved) == 0 {
		return
	}
	text, err := json.Marshal(savedTable{all, t.copyInherited()})
	if err == nil && !bytes.Equal(text, t.saved) {
		err = t.file.SaveStores(text)
	}
	if err != nil {
		t.log.Error("cannot save the known stores of saved references", "err", err)
		return
	}
	t.saved = text
}

// Close saves the table. The file doesn't change afterward.
func (t *Table) Close() {
	t.Save()
	t.saving.Lock()
	defer t.saving.Unlock()
	t.isClosed = true
}

// A Slot holds the Table of a registry, if it has one. names.Config embeds it.
type Slot struct{ table *Table }

func (s *Slot) slot() *Slot { return s }

// Install makes the registry that a *names.Config configures keep t up to date.
func Install(cfg interface{ slot() *Slot }, t *Table) { cfg.slot().table = t }

// In returns the Table that was installed in s, or nil.
func In(s Slot) *Table { return s.table }
