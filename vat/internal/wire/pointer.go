package wire

import (
	"encoding/binary"

	"capnproto.org/go/capnp/v3"
)

var le = binary.LittleEndian

const word = 8 // bytes

// A pointer is a word that leads to an object: see https://capnproto.org/encoding.html.
type pointer uint64

// The kinds of pointers.
const (
	structPointer = iota
	listPointer
	farPointer
	capPointer
)

// The codes for the size of a list's elements.
const (
	voidList      = 0
	byteList      = 2
	uint16List    = 3
	pointerList   = 6
	compositeList = 7
)

const (
	emptyStruct = 0xfffffffc // points to a struct without fields. Its offset of -1 tells it from a null pointer
	onePointer  = 1 << 48    // points to a struct with one pointer. The root of a message and the elements of a pointerList look like that
	doubleFar   = 4          // the bit of a far pointer whose landing pad has two words
)

// structOf and listOf return pointers with the offset 0.
func structOf(dataWords, pointers int) pointer { return pointer(dataWords)<<32 | pointer(pointers)<<48 }
func listOf(code, length int) pointer          { return listPointer | pointer(code)<<32 | pointer(length)<<35 }

func pointerAt(b []byte, at int) pointer   { return pointer(le.Uint64(b[at:])) }
func (p pointer) writeAt(b []byte, at int) { le.PutUint64(b[at:], uint64(p)) }

func (p pointer) kind() int      { return int(p & 3) }
func (p pointer) offset() int    { return int(int32(p) >> 2) }   // in words, from the end of p
func (p pointer) dataWords() int { return int(uint16(p >> 32)) } // of a struct
func (p pointer) pointers() int  { return int(p >> 48) }         // of a struct
func (p pointer) code() int      { return int(p >> 32 & 7) }     // of a list
func (p pointer) length() int    { return int(p >> 35) }         // of a list. A compositeList counts words, without its tag
func (p pointer) count() int     { return int(uint32(p) >> 2) }  // of a tag: the structs in its list

// isStruct reports whether p can be read as a struct. Null is read as a struct without fields.
func (p pointer) isStruct() bool { return p.kind() == structPointer }

// hasBody reports whether p leads to bytes, so that its offset depends on its place.
func (p pointer) hasBody() bool { return p != 0 && p.kind() != capPointer && uint32(p) != emptyStruct }

// moved returns p with words added to its offset.
func (p pointer) moved(words int) pointer { return p&^(1<<32-1) | pointer(uint32(p)+uint32(words)<<2) }

// listSize returns the bytes of the list that p points to.
func (p pointer) listSize() int64 {
	n, bits := int64(p.length()), [8]int64{0, 1, 8, 16, 32, 64, 64, 64}[p.code()]
	if p.code() == compositeList {
		n++ // the tag
	}
	return (n*bits + 63) / 64 * word
}

// An object is a struct, a list or a capability as it lies in a message. The zero object is what a
// null pointer leads to.
type object struct {
	pointer // never a far pointer
	seg     *capnp.Segment
	at      int // of its first byte in seg
	size    int // in bytes: whole words
}

// follow returns the object that the pointer at seg[at] leads to. It reports false if the object is not
// within the message.
func follow(seg *capnp.Segment, at int) (object, bool) {
	p, base := pointerAt(seg.Data(), at), at+word
	if p.kind() == farPointer {
		var ok bool
		if seg, p, base, ok = followFar(seg, p); !ok {
			return object{}, false
		}
	}
	start := int64(base) + int64(p.offset())*word // An int of 32 bits would wrap around.
	o := object{pointer: p, seg: seg, at: int(start)}
	var size int64
	switch {
	case p == 0:
		return object{}, true
	case p.kind() == capPointer:
		return o, p.offset() == 0
	case p.kind() == structPointer:
		size = int64(p.dataWords()+p.pointers()) * word
	case p.kind() == listPointer:
		size = p.listSize()
	default:
		return object{}, false
	}
	if start < 0 || size > int64(len(seg.Data()))-start {
		return object{}, false
	}
	o.size = int(size)
	return o, true
}

// followFar returns the pointer that a far pointer stands for, and where its offset begins.
func followFar(seg *capnp.Segment, far pointer) (_ *capnp.Segment, p pointer, base int, ok bool) {
	pad, at, ok := farTarget(seg, far)
	if !ok {
		return nil, 0, 0, false
	}
	p = pointerAt(pad.Data(), at)
	if far&doubleFar == 0 {
		return pad, p, at + word, true
	}
	// The landing pad has another far pointer, and a pointer without an offset.
	if at+word >= len(pad.Data()) || p.kind() != farPointer || p&doubleFar != 0 {
		return nil, 0, 0, false
	}
	tag := pointerAt(pad.Data(), at+word)
	to, base, ok := farTarget(seg, p)
	return to, tag, base, ok && tag.kind() <= listPointer && tag.offset() == 0
}

// farTarget returns where a far pointer leads to: at least one word within a segment.
func farTarget(seg *capnp.Segment, far pointer) (to *capnp.Segment, at int, ok bool) {
	to, err := seg.Message().Segment(capnp.SegmentID(far >> 32))
	at = int(uint32(far)>>3) * word
	return to, at, err == nil && at >= 0 && at < len(to.Data())
}

// structs returns the first of the n structs in o, which follow each other: o itself, or the elements of a
// list. No other part of o has pointers. It reports false if the elements take more room than the list.
func (o object) structs() (first object, n int, ok bool) {
	switch {
	case o.isStruct():
		return o, 1, true
	case o.kind() != listPointer:
	case o.code() == pointerList:
		return object{onePointer, o.seg, o.at, word}, o.length(), true
	case o.code() == compositeList:
		tag := pointerAt(o.seg.Data(), o.at)
		first = object{structOf(tag.dataWords(), tag.pointers()), o.seg, o.at + word, (tag.dataWords() + tag.pointers()) * word}
		return first, tag.count(), tag.isStruct() && int64(tag.count())*int64(first.size) <= int64(o.size-word)
	}
	return object{}, 0, true
}

// fieldAt returns where pointer field i of a struct is.
func (o object) fieldAt(i int) int { return o.at + (o.dataWords()+i)*word }

// field returns what pointer field i of a struct leads to. All fields of other objects are null.
func (o object) field(i int) (object, bool) {
	if !o.isStruct() || i >= o.pointers() {
		return object{}, true
	}
	return follow(o.seg, o.fieldAt(i))
}
