package session

import (
	"maps"
	"slices"
)

// A Keeper has an actor for each entry in the tables of a session. It is called in turns.
type Keeper interface {
	// Spawn makes the actor of an entry. Later entries with the same id have the same actor, until
	// Stop.
	Spawn(kind string, id uint32)
	// Stop ends the actor of an entry that was removed. It is not called when the session ends.
	Stop(kind string, id uint32)
}

// SetKeeper lets keeper make the actors of s. It is called before Open.
func (s *Session) SetKeeper(keeper Keeper) {
	s.questions.keep("question", keeper)
	s.answers.keep("answer", keeper)
	s.imports.keep("import", keeper)
	s.exports.keep("export", keeper)
	s.embargoes.keep("embargo", keeper)
}

// maxIdle is how many actors a table keeps for ids whose entries were removed.
const maxIdle = 1024

// A table has the entries of a session by their ids. Ids that are assigned lowest first, as add and
// most peers do, index a slice. A map has the others.
type table[T any] struct {
	kind   string
	keeper Keeper // may be nil
	low    []*T
	high   map[uint32]*T
	n      int
	next   uint32 // for addFrom

	hasActor []bool // by the ids of low
	idle     int    // actors without an entry

	adds bool
	free [2][]uint32 // free ids of low, if add is used: those with an idle actor, and the others
}

func (t *table[T]) keep(kind string, keeper Keeper) { t.kind, t.keeper = kind, keeper }

func (t *table[T]) len() int { return t.n }

func (t *table[T]) get(id uint32) *T {
	if int64(id) < int64(len(t.low)) {
		return t.low[id]
	}
	return t.high[id]
}

// add puts entry into the table under a free id, and sets id to that.
func (t *table[T]) add(entry *T, id *uint32) {
	t.adds = true
	*id = uint32(len(t.low))
	for i, free := range t.free {
		if n := len(free); n > 0 {
			*id, t.free[i] = free[n-1], free[:n-1]
			break
		}
	}
	t.put(*id, entry)
}

// addFrom is add for ids that are base or higher.
func (t *table[T]) addFrom(base uint32, entry *T, id *uint32) {
	for t.get(base|t.next) != nil {
		t.next = (t.next + 1) % (1 << 30)
	}
	*id = base | t.next
	t.put(*id, entry)
}

// put puts entry into the table under an id that the peer has chosen. The caller has made sure that the
// id is free, and does not use add for the same ids.
func (t *table[T]) put(id uint32, entry *T) {
	t.n++
	switch {
	case int64(id) < int64(len(t.low)):
		t.low[id] = entry
		if t.hasActor[id] {
			t.idle--
			return
		}
		t.hasActor[id] = true
	case int64(id) == int64(len(t.low)):
		t.low, t.hasActor = append(t.low, entry), append(t.hasActor, true)
	default:
		if t.high == nil {
			t.high = map[uint32]*T{}
		}
		t.high[id] = entry
	}
	if t.keeper != nil {
		t.keeper.Spawn(t.kind, id)
	}
}

// remove frees an id that add or put has used.
func (t *table[T]) remove(id uint32) {
	if t.get(id) == nil {
		panic("session: an id is freed twice")
	}
	t.n--
	if int64(id) >= int64(len(t.low)) {
		delete(t.high, id)
		t.stop(id)
		return
	}
	t.low[id] = nil
	free := &t.free[0]
	if t.idle < maxIdle {
		t.idle++
	} else {
		free, t.hasActor[id] = &t.free[1], false
		t.stop(id)
	}
	if t.adds {
		*free = append(*free, id)
	}
}

func (t *table[T]) stop(id uint32) {
	if t.keeper != nil {
		t.keeper.Stop(t.kind, id)
	}
}

// each calls f for every entry, in the order of their ids. f may remove entries.
func (t *table[T]) each(f func(id uint32, entry *T)) {
	for id, entry := range t.low {
		if entry != nil && t.low[id] == entry {
			f(uint32(id), entry)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(t.high)) {
		if entry := t.high[id]; entry != nil {
			f(id, entry)
		}
	}
}
