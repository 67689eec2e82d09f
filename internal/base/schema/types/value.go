package types

import (
	"math"
	"strconv"
	"strings"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/internal/base/bitlist"
)

// A Value is a value in a message. Its type says which part counts.
type Value struct {
	Bits uint64    // of a number, a boolean or an enumerant
	Ptr  capnp.Ptr // to any other value. That of a group leads to the struct around it.
}

// ValueOf reads a constant, a default or the value of an annotation. It avoids the methods of schema.Value, which panic if a damaged schema
// has a value of another type.
func ValueOf(v schema.Value, err error) (Value, error) {
	if err != nil || int(v.Which()) >= len(Basic) {
		return Value{}, err
	}
	at := PlaceInValue(Basic[v.Which()]) // Values and types have the same discriminants.
	return at.Get(capnp.Struct(v))
}

// PlaceInValue returns the place that a schema.Value has for a type.
func PlaceInValue(t Type) Place {
	if t.Bits == 0 {
		return Place{Type: t}
	}
	return Place{Type: t, Offset: max(16/t.Bits, 1)} // The first 16 bits say which member is set.
}

// Int returns the value of a signed integer.
func (t *Type) Int(bits uint64) int64 { return int64(bits<<(64-t.Bits)) >> (64 - t.Bits) }

// Float returns the value of a floating-point number.
func (t *Type) Float(bits uint64) float64 {
	if t.Bits == 32 {
		return float64(math.Float32frombits(uint32(bits)))
	}
	return math.Float64frombits(bits)
}

// Format returns Void, a boolean or a number in the schema language. For an enumerant, it returns the number.
func (t *Type) Format(bits uint64) string {
	switch t.Kind {
	case Void:
		return "void"
	case Bool:
		return strconv.FormatBool(bits != 0)
	case Int:
		return strconv.FormatInt(t.Int(bits), 10)
	case Float: // can also be inf, -inf or nan
		return strings.ToLower(strings.TrimPrefix(strconv.FormatFloat(t.Float(bits), 'g', -1, int(t.Bits)), "+"))
	}
	return strconv.FormatUint(bits, 10)
}

// Get returns the value of the field in a struct. A pointer that has its default is null.
func (p *Place) Get(from capnp.Struct) (v Value, err error) {
	switch {
	case p.Type.Kind == Group:
		v.Ptr = from.ToPtr()
	case p.Type.IsPointer():
		v.Ptr, err = from.Ptr(uint16(p.Offset))
	default:
		v.Bits = p.GetBits(from)
	}
	return v, err
}

// GetBits is a faster Get for a value that is no pointer and no group.
func (p *Place) GetBits(from capnp.Struct) uint64 {
	return readBits(from, p.Offset, p.Type.Bits) ^ p.Default.Bits
}

// Set sets the field in a struct, unless it is a group. It returns an error if the struct is too short.
func (p *Place) Set(to capnp.Struct, v Value) error {
	switch {
	case !p.Type.IsPointer():
		return setBits(to, p.Offset, p.Type.Bits, v.Bits^p.Default.Bits)
	case p.Offset >= uint32(to.Size().PointerCount):
		return ErrDamaged
	}
	return to.SetPtr(uint16(p.Offset), v.Ptr)
}

// A Tag is the offset of the number that says which member of a union is set. It counts values of 16 bits.
type Tag uint32

// Get and Set are like those of [Place].
func (t Tag) Get(from capnp.Struct) uint16 { return uint16(readBits(from, uint32(t), 16)) }
func (t Tag) Set(to capnp.Struct, member uint16) error {
	return setBits(to, uint32(t), 16, uint64(member))
}

// Element returns an element of a list of t.
func (t *Type) Element(l capnp.List, i int) (v Value, err error) {
	switch {
	case t.Kind == Struct:
		v.Ptr = l.Struct(i).ToPtr()
	case t.IsPointer():
		v.Ptr, err = capnp.PointerList(l).At(i)
	default:
		v.Bits = t.ElementBits(l, i)
	}
	return v, err
}

// ElementBits is a faster Element for a type that is no pointer.
func (t *Type) ElementBits(l capnp.List, i int) uint64 {
	if t.Kind == Bool && bitlist.At(l, i) {
		return 1
	}
	return readBits(l.Struct(i), 0, t.Bits)
}

// SetElement sets an element of a list from NewList.
func (t *Type) SetElement(l capnp.List, i int, v Value) error {
	if t.IsPointer() {
		return capnp.PointerList(l).Set(i, v.Ptr)
	}
	return t.SetElementBits(l, i, v.Bits)
}

// SetElementBits is a faster SetElement for a type that is no pointer.
func (t *Type) SetElementBits(l capnp.List, i int, bits uint64) error {
	if t.Kind == Bool {
		bitlist.Set(l, i, bits != 0)
		return nil
	}
	return setBits(l.Struct(i), 0, t.Bits, bits)
}

// NewList returns a list of t, which must be no struct.
func (t *Type) NewList(seg *capnp.Segment, length int32) (capnp.List, error) {
	if t.IsPointer() {
		return asList(capnp.NewPointerList(seg, length))
	}
	switch t.Bits {
	case 1:
		return asList(capnp.NewBitList(seg, length))
	case 8:
		return asList(capnp.NewUInt8List(seg, length))
	case 16:
		return asList(capnp.NewUInt16List(seg, length))
	case 32:
		return asList(capnp.NewUInt32List(seg, length))
	case 64:
		return asList(capnp.NewUInt64List(seg, length))
	}
	return capnp.List(capnp.NewVoidList(seg, length)), nil
}

func asList[L ~capnp.ListKind](l L, err error) (capnp.List, error) { return capnp.List(l), err }

// readBits returns a value with size bits. offset counts values of that size.
func readBits(from capnp.Struct, offset, size uint32) uint64 {
	at := capnp.DataOffset(offset * size / 8)
	switch size {
	case 1:
		if from.Bit(capnp.BitOffset(offset)) {
			return 1
		}
	case 8:
		return uint64(from.Uint8(at))
	case 16:
		return uint64(from.Uint16(at))
	case 32:
		return uint64(from.Uint32(at))
	case 64:
		return from.Uint64(at)
	}
	return 0
}

// setBits is like readBits, for writing.
func setBits(to capnp.Struct, offset, size uint32, v uint64) error {
	if (uint64(offset)+1)*uint64(size) > 8*uint64(to.Size().DataSize) {
		return ErrDamaged
	}
	at := capnp.DataOffset(offset * size / 8)
	switch size {
	case 1:
		to.SetBit(capnp.BitOffset(offset), v != 0)
	case 8:
		to.SetUint8(at, uint8(v))
	case 16:
		to.SetUint16(at, uint16(v))
	case 32:
		to.SetUint32(at, uint32(v))
	case 64:
		to.SetUint64(at, v)
	}
	return nil
}
