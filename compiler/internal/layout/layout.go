package layout

import (
	"math/bits"
	"slices"
)

// A Space is where fields go: a struct, or a member of a union. Sizes and offsets of data count bits.
type Space interface {
	AddVoid()
	AddData(size int) (offset int)
	AddPointer() (index int)

	// grow extends data that was added to a larger size, in its place, if there is room.
	grow(data slot, size int) bool
	root() *Struct
}

// A slot is a run of bits whose size is a power of two, and whose offset is a multiple of its size.
type slot struct{ offset, size int }

// A Struct is the space of a whole struct.
type Struct struct {
	Pointers int
	Steps    int // slots that were looked at, which can be the square of the number of fields

	// IsDisputed is set if a union in another union has grown in a way that compilers before version 0.6 got wrong. The C++ compiler refuses
	// such structs: https://github.com/capnproto/capnproto/issues/344.
	IsDisputed bool

	taken []uint64 // the bits that are in use, for each word
	open  []int    // the words that have gaps
}

// Words returns the size of the data section.
func (s *Struct) Words() int { return len(s.taken) }

func (s *Struct) root() *Struct { return s }

// AddVoid adds a field that needs no room.
func (s *Struct) AddVoid() {}

// AddPointer adds a pointer.
func (s *Struct) AddPointer() int {
	s.Pointers++
	return s.Pointers - 1
}

// AddData adds a number.
func (s *Struct) AddData(size int) int {
	s.open = slices.DeleteFunc(s.open, func(word int) bool { return s.taken[word] == ones(64) })
	word, best := len(s.taken), slot{}
	for _, i := range s.open {
		if g := gap(s.taken[i], 64, size); g.isBetterThan(best) {
			word, best = i, g
		}
	}
	if word == len(s.taken) {
		s.taken, s.open = append(s.taken, 0), append(s.open, word)
	}
	s.taken[word] |= ones(size) << best.offset
	return 64*word + best.offset
}

func (s *Struct) grow(data slot, size int) bool {
	return extend(&s.taken[data.offset/64], 64, slot{data.offset % 64, data.size}, size)
}

// A Union has the slots that its members share.
type Union struct {
	Tag int // the offset of the 16 bits that say which member is set

	around   Space
	hasTag   bool
	members  int // those that have a field
	slots    []slot
	pointers []int
}

// NewUnion returns a union in a space.
func NewUnion(around Space) *Union { return &Union{around: around} }

// AddTag places the tag, which otherwise happens when the second member gets a field. It returns false if the tag has a place already.
func (u *Union) AddTag() bool {
	if u.hasTag {
		return false
	}
	u.Tag, u.hasTag = u.around.AddData(16), true
	return true
}

// NewMember returns the space of another member.
func (u *Union) NewMember() Space { return &member{union: u, top: u.around.root()} }

// widen makes slot i at least as large as size, if there is room.
func (u *Union) widen(i, size int) bool {
	s := &u.slots[i]
	if size > s.size && (size > 64 || !u.around.grow(*s, size)) {
		return false
	}
	s.size = max(s.size, size)
	return true
}

type member struct {
	union    *Union
	top      *Struct
	hasField bool
	taken    []uint64 // the bits that are in use, for the slots of the union up to the last one in use
	pointers int
}

func (m *member) root() *Struct { return m.top }

func (m *member) addField() {
	if m.hasField {
		return
	}
	m.hasField = true
	if m.union.members++; m.union.members == 2 {
		m.union.AddTag()
	}
}

func (m *member) AddVoid() {
	m.addField()
	m.union.around.AddVoid() // Even this field can be the reason for the tag of an outer union.
}

func (m *member) AddPointer() int {
	m.addField()
	u := m.union
	if m.pointers++; m.pointers > len(u.pointers) {
		u.pointers = append(u.pointers, u.around.AddPointer())
	}
	return u.pointers[m.pointers-1]
}

func (m *member) AddData(size int) int {
	m.addField()
	i := m.slotFor(size)
	if i >= len(m.taken) {
		m.taken = append(m.taken, make([]uint64, i+1-len(m.taken))...)
	}
	s := m.union.slots[i]
	offset := gap(m.taken[i], s.size, size).offset
	m.taken[i] |= ones(size) << offset
	return s.offset + offset
}

func (m *member) takenIn(slot int) uint64 {
	if slot < len(m.taken) {
		return m.taken[slot]
	}
	return 0
}

// slotFor returns the slot with the smallest gap for a size, or else the first one that can be widened, or else a new one.
func (m *member) slotFor(size int) int {
	u := m.union
	m.top.Steps += len(u.slots)
	found, best := -1, slot{}
	for i, s := range u.slots {
		if g := gap(m.takenIn(i), s.size, size); g.isBetterThan(best) {
			found, best = i, g
		}
	}
	if found >= 0 {
		return found
	}
	for i := range u.slots {
		needed := size
		if taken := m.takenIn(i); taken != 0 {
			needed = 2 * max(size, extent(taken))
		}
		if u.widen(i, needed) {
			return i
		}
	}
	u.slots = append(u.slots, slot{u.around.AddData(size), size})
	return len(u.slots) - 1
}

func (m *member) grow(data slot, size int) bool {
	m.top.Steps += len(m.union.slots)
	i := slices.IndexFunc(m.union.slots, func(s slot) bool { return s.offset <= data.offset && data.offset < s.offset+s.size })
	s, taken := m.union.slots[i], m.taken[i]
	data.offset -= s.offset
	if data.offset == 0 && extent(taken) == data.size {
		if m.union.widen(i, size) {
			m.top.IsDisputed = true
		}
		return false
	}
	return extend(&m.taken[i], s.size, data, size)
}

// gap returns the smallest free slot of at least size in the first width bits. Its size is 0 if there is none.
func gap(taken uint64, width, size int) slot {
	switch taken &= ones(width); {
	case width < size || taken == ones(width):
		return slot{}
	case taken == 0:
		return slot{0, width}
	}
	half := width / 2
	low, high := gap(taken, half, size), gap(taken>>half, half, size)
	if high.isBetterThan(low) {
		return slot{half + high.offset, high.size}
	}
	return low
}

func (s slot) isBetterThan(other slot) bool {
	return s.size > 0 && (other.size == 0 || s.size < other.size)
}

// extend takes the bits behind data that give it a larger size, if they are among the first width bits, and free.
func extend(taken *uint64, width int, data slot, size int) bool {
	more := (ones(size) &^ ones(data.size)) << data.offset
	if data.offset%size != 0 || data.offset+size > width || *taken&more != 0 {
		return false
	}
	*taken |= more
	return true
}

// extent returns the smallest power of two of bits that has all taken ones.
func extent(taken uint64) int { return 1 << bits.Len(uint(bits.Len64(taken)-1)) }

func ones(n int) uint64 { return 1<<n - 1 }
