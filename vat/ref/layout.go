package ref

import (
	"math/bits"

	"capnproto.org/go/capnp/v3"
)

// A Layout says which parts of a struct its schema uses. Generated code has one for each struct. A newer field can be anywhere else:
// behind those parts, between them, or where another member of a union would be.
type Layout struct {
	ID   uint64
	Name string

	Data     []uint64 // the bits that are used in each data word
	Pointers []uint64 // a bit for each pointer that is used
	Unions   []Layout // have only the fields below

	Tag     uint32   // the offset of a union's member number
	Members []Layout // the parts that each member uses, by its number
}

// member returns the layout of the member of union l that is set in s, or nil if it is unknown.
func (l *Layout) member(s *capnp.Struct) *Layout {
	if n := int(s.Uint16(capnp.DataOffset(l.Tag))); n < len(l.Members) {
		return &l.Members[n]
	}
	return nil
}

// dataWord returns the bits that s uses in data word i.
func (l *Layout) dataWord(s *capnp.Struct, i int) (used uint64) {
	if i < len(l.Data) {
		used = l.Data[i]
	}
	for j := range l.Unions {
		if m := l.Unions[j].member(s); m != nil {
			used |= m.dataWord(s, i)
		}
	}
	return used
}

// otherBits returns data word i of s without the bits that it uses.
func (l *Layout) otherBits(s *capnp.Struct, i int) uint64 {
	return s.Uint64(capnp.DataOffset(i*wordLength)) &^ l.dataWord(s, i)
}

// alwaysHas reports whether pointer i is used outside of unions.
func (l *Layout) alwaysHas(i int) bool {
	return uint(i)/64 < uint(len(l.Pointers)) && l.Pointers[uint(i)/64]>>(uint(i)%64)&1 != 0
}

// hasPointer reports whether s uses pointer i.
func (l *Layout) hasPointer(s *capnp.Struct, i int) bool {
	for j := range l.Unions {
		if m := l.Unions[j].member(s); m != nil && m.hasPointer(s, i) {
			return true
		}
	}
	return l.alwaysHas(i)
}

// mayHaveOthers reports whether r's struct has a value outside of the parts that are always used. It runs for each struct that is read.
func (l *Layout) mayHaveOthers(r *Reader) bool {
	size := r.s.Size()
	for i := range int(size.DataSize / wordLength) {
		free := ^uint64(0)
		if i < len(l.Data) {
			free = ^l.Data[i]
		}
		if free != 0 && r.cursor.uint64(r.s, uint32(i*wordLength))&free != 0 {
			return true
		}
	}
	if len(l.Pointers) > 0 && bits.TrailingZeros64(^l.Pointers[0]) >= int(size.PointerCount) {
		return false
	}
	for i := range size.PointerCount {
		if !l.alwaysHas(int(i)) && r.raw().HasPtr(i) {
			return true
		}
	}
	return false
}

// extentOfOthers returns how many of the first data words and pointers of s hold all its unknown values.
func (l *Layout) extentOfOthers(s *capnp.Struct) (words, pointers int) {
	words, pointers = int(s.Size().DataSize/wordLength), int(s.Size().PointerCount)
	for words > 0 && l.otherBits(s, words-1) == 0 {
		words--
	}
	for pointers > 0 && (l.hasPointer(s, pointers-1) || !s.HasPtr(uint16(pointers-1))) {
		pointers--
	}
	return words, pointers
}

// appendMembers appends the numbers of the members that are set in s.
func (l *Layout) appendMembers(b []byte, s *capnp.Struct) []byte {
	for j := range l.Unions {
		union := &l.Unions[j]
		b = le.AppendUint16(b, s.Uint16(capnp.DataOffset(union.Tag)))
		if m := union.member(s); m != nil {
			b = m.appendMembers(b, s)
		}
	}
	return b
}
