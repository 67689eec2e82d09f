package ref

import (
	"encoding/binary"
	"errors"
	"fmt"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// Newer holds the fields of a generated struct that only a newer schema has, so that they arrive when the program passes the struct
// on. It is "" unless one of them has a value. Its content is opaque: copy it with its struct, compare it, or clear it.
//
// The program can neither validate nor redact these fields. So guests and web pages don't get them, and theirs aren't kept. Members of
// the cluster and trusted clients get them all.
//
// Sending or encoding the struct fails if the fields came from a guest or a page, if they hold a reference, or if the program has set
// another member of one of the struct's unions. [WithoutNewer] drops them.
//
// If a builder such as capnpc-go's has set two members of a union in turn, what remains of the first counts as such a field. A newer
// schema can turn the second member into a group that uses the same space.
type Newer string

// String hides the content, which may be secret.
func (n Newer) String() string {
	if n == "" {
		return ""
	}
	return "(fields of a newer schema)"
}

// WithoutNewer returns a copy of v without the fields of newer schemas, at any depth. v is a generated struct, or a slice of them.
func WithoutNewer[T any](v T) (known T, err error) {
	a, err := newAny(v, engine.DropsNewer)
	if err != nil || a.v == nil {
		return known, err
	}
	r := a.reader()
	r.t.LiftBudget()
	r.get(a.v.p, &known)
	return known, r.Err()
}

// A Newer that can't be passed on has only the reason. Any other has these parts:
//
//   - a header: the ID of its struct, the number of data words, and the number of pointers
//   - the data words, in which the known bits are zero
//   - the numbers of the members of the struct's unions
//   - if it has pointers, a segment whose root has them. The known ones are null.
//
// Only a string makes == compare the content. In return, it can't hold references, and SetNewer can't trust it.
const (
	newerOfGuest  Newer = "g"
	newerWithRefs Newer = "r"
	newerDamaged  Newer = "d"

	newerHeader = 12
)

var (
	errOfGuest     = errors.New("a guest or a page has sent them")
	errWithRefs    = errors.New("they hold a reference")
	errDamaged     = errors.New("they are damaged, or belong to another type")
	errOtherMember = errors.New("they may belong to a member of a union that is no longer set")
)

var le = binary.LittleEndian

// Size returns the size of a struct that has n, and whose other fields need the size known. It is for generated code.
func (n Newer) Size(known capnp.ObjectSize) capnp.ObjectSize {
	if len(n) < newerHeader {
		return known
	}
	words, pointers := uint16(n[8])|uint16(n[9])<<8, uint16(n[10])|uint16(n[11])<<8
	return larger(known, capnp.ObjectSize{DataSize: wordLength * capnp.Size(words), PointerCount: pointers})
}

func larger(x, y capnp.ObjectSize) capnp.ObjectSize {
	return capnp.ObjectSize{DataSize: max(x.DataSize, y.DataSize), PointerCount: max(x.PointerCount, y.PointerCount)}
}

// Newer returns the values in the struct that l doesn't cover.
func (r *Reader) Newer(l *Layout) Newer {
	if l.mayHaveOthers(r) {
		return r.copyNewer(l)
	}
	return ""
}

func (r *Reader) copyNewer(l *Layout) Newer {
	s := r.raw()
	words, pointers := l.extentOfOthers(s)
	if words+pointers == 0 {
		return ""
	}
	if r.t.Has(engine.FromGuest) {
		r.t.Flags |= engine.HasNewer
		return newerOfGuest
	}
	if r.t.Err != nil {
		return newerDamaged
	}
	b := le.AppendUint64(make([]byte, 0, 128), l.ID)
	b = le.AppendUint16(le.AppendUint16(b, uint16(words)), uint16(pointers))
	for i := range words {
		b = le.AppendUint64(b, l.otherBits(s, i))
	}
	b = l.appendMembers(b, s)
	var segment []byte
	if pointers > 0 {
		content, root, err := wire.NewContent(capnp.ObjectSize{PointerCount: uint16(pointers)})
		if err != nil {
			return newerDamaged
		}
		defer content.Release()
		for i := range pointers {
			if !l.hasPointer(s, i) && copyPointer(root, *s, i) != nil {
				return newerDamaged
			}
		}
		if content.Message().CapTable().Len() > 0 { // go-capnp adds an entry for each reference that it copies.
			return newerWithRefs
		}
		segment = content.Segment()
	}
	if !r.t.Spend(r.s.Message(), len(b)+len(segment)) {
		return newerDamaged
	}
	return Newer(string(b) + string(segment))
}

func copyPointer(to, from capnp.Struct, i int) error {
	p, err := from.Ptr(uint16(i))
	if err != nil {
		return err
	}
	return to.SetPtr(uint16(i), p)
}

// SetNewer adds n, which isn't "", to the struct. Its known fields must have been written.
func (w Writer) SetNewer(l *Layout, n Newer) {
	if w.t.Has(engine.DropsNewer) {
		w.t.Flags |= engine.HasDropped
		return
	}
	if !w.s.IsValid() || w.t.Err != nil {
		return
	}
	w.s = *w.raw()
	data, segment, err := w.splitNewer(l, n)
	switch {
	case err == nil:
		err = w.addNewer(l, data, segment)
	case w.t.Has(engine.MayDropNewer):
		if !w.t.Has(engine.HasDropped) {
			w.t.Flags |= engine.HasDropped
			w.content().NoteDropped(cannotPass(l, err))
		}
		return
	}
	if err != nil {
		w.t.Fail(cannotPass(l, err))
	}
}

func cannotPass(l *Layout, why error) error {
	return fmt.Errorf("%s has fields of a newer schema, which this program cannot pass on, because %w: "+
		"generate its code from that schema, or drop them with ref.WithoutNewer", l.Name, why)
}

// splitNewer returns the data words and the segment of n, or why they can't go into the struct.
func (w *Writer) splitNewer(l *Layout, n Newer) (data, segment Newer, err error) {
	size := n.Size(capnp.ObjectSize{})
	switch {
	case n == newerOfGuest:
		return "", "", errOfGuest
	case n == newerWithRefs:
		return "", "", errWithRefs
	case len(n) < newerHeader+int(size.DataSize) || le.Uint64([]byte(n[:8])) != l.ID || !fits(size, w.s.Size()):
		return "", "", errDamaged
	}
	data, rest := n[newerHeader:][:size.DataSize], n[newerHeader:][size.DataSize:]
	members := l.appendMembers(make([]byte, 0, 16), &w.s)
	if len(rest) < len(members) || string(rest[:len(members)]) != string(members) {
		return "", "", errOtherMember
	}
	return data, rest[len(members):], nil
}

// addNewer writes and marks the results of splitNewer.
func (w *Writer) addNewer(l *Layout, data, segment Newer) error {
	marks := w.marks()
	for i := range len(data) / wordLength {
		at, bits := capnp.DataOffset(i*wordLength), le.Uint64([]byte(data[i*wordLength:][:wordLength]))
		if bits&l.dataWord(&w.s, i) != 0 {
			return errDamaged
		}
		w.s.SetUint64(at, w.s.Uint64(at)|bits)
		marks.AddBits(i, bits)
	}
	if segment == "" {
		return nil
	}
	if len(segment)%wordLength != 0 {
		return errDamaged
	}
	content := wire.CopySegment([]byte(segment))
	defer content.Release()
	content.Message().ResetReadLimit(max(leastRead, 4*uint64(len(segment))))
	var root capnp.Struct
	if content.CheckDepth(wire.MaxDepth) != nil || content.ReadRoot(&root) != nil {
		return errDamaged
	}
	w.t.MayBeDeep = true
	caps := w.s.Message().CapTable()
	before := caps.Len()
	for i := range int(root.Size().PointerCount) {
		if !root.HasPtr(uint16(i)) {
			continue
		}
		if i >= int(w.s.Size().PointerCount) || l.hasPointer(&w.s, i) || copyPointer(w.s, root, i) != nil {
			return errDamaged
		}
		marks.AddPointer(i)
	}
	if caps.Len() != before { // Its index would lead to one of the program's own references.
		return errWithRefs
	}
	return nil
}

func (w *Writer) content() *wire.Content { return (*wire.Content)(w.s.Message()) }

// marks returns where to add the marks for w's struct.
func (w *Writer) marks() *wire.Marks {
	if !w.t.Has(engine.TakesMarks) {
		return new(wire.Marks)
	}
	w.t.Flags |= engine.HasNewer
	return w.content().EditMarks()
}

// beginNested is called before w writes a struct or list that can have newer fields. endNested needs its result.
func (w *Writer) beginNested() (start int) {
	if w.t.Has(engine.HasNewer) {
		return len(w.content().Marks())
	}
	return 0
}

// endNested says that the value since beginNested is in pointer i of w's struct, or is element i of a list.
func (w *Writer) endNested(start, i int) {
	if w.t.Has(engine.HasNewer) && w.s.IsValid() {
		w.marks().Nest(start, i)
	}
}
