package mailbox

import stdlist "container/list"

// A Tagger sorts entries into groups. It returns 0 for an entry in none, and runs under the mailbox's lock.
type Tagger func(*Entry) uint32

// A tagIndex finds the queued and detached entries with one tag. A mailbox has one only while it is asked for tags, so that many such
// requests don't each walk the whole queue.
type tagIndex struct {
	tagOf  Tagger
	groups map[uint32]*stdlist.List // of *Entry
	places map[*Entry]taggedPlace
	left   int // entries that may leave before the index is dropped
}

type taggedPlace struct {
	tag     uint32
	element *stdlist.Element
}

// add lists x, unless it has it. t may be nil.
func (t *tagIndex) add(x *Entry) {
	if t != nil {
		t.insert(x)
	}
}

func (t *tagIndex) insert(x *Entry) {
	tag := t.tagOf(x)
	if _, has := t.places[x]; has || tag == 0 {
		return
	}
	if t.groups[tag] == nil {
		t.groups[tag] = stdlist.New()
	}
	t.places[x] = taggedPlace{tag, t.groups[tag].PushBack(x)}
}

// untagLocked is called when x leaves the mailbox.
func (m *Mailbox) untagLocked(x *Entry) {
	if m.tags != nil && !m.tags.remove(x) {
		m.tags = nil
	}
}

// remove reports whether the index is still worth keeping.
func (t *tagIndex) remove(x *Entry) bool {
	if at, has := t.places[x]; has {
		delete(t.places, x)
		if t.groups[at.tag].Remove(at.element); t.groups[at.tag].Len() == 0 {
			delete(t.groups, at.tag)
		}
	}
	t.left--
	return t.left > 0
}

// taggedLocked returns the entries with a tag. A mailbox must always get the same Tagger.
func (m *Mailbox) taggedLocked(tag uint32, tagOf Tagger) (all []*Entry) {
	if m.tags == nil {
		m.tags = &tagIndex{tagOf: tagOf, groups: map[uint32]*stdlist.List{}, places: map[*Entry]taggedPlace{}}
		for x := range m.entriesLocked() {
			m.tags.insert(x)
		}
	}
	if m.current != nil {
		m.tags.insert(m.current)
	}
	m.tags.left = len(m.tags.places) + int(m.queued)
	if group := m.tags.groups[tag]; group != nil {
		for e := group.Front(); e != nil; e = e.Next() {
			all = append(all, e.Value.(*Entry))
		}
	}
	return all
}

// EachTagged is like Each, for the entries with a tag.
func (m *Mailbox) EachTagged(tag uint32, tagOf Tagger, f func(x *Entry, count int)) {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	for _, x := range m.taggedLocked(tag, tagOf) {
		f(x, x.amount().Count)
	}
}
