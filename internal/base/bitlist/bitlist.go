package bitlist

import (
	"reflect"

	"capnproto.org/go/capnp/v3"
)

// reach is how many elements capnp.BitList can address.
const reach = 1 << 22

// offsetField is the private field with a list's place in its segment.
var offsetField, _ = reflect.TypeFor[capnp.List]().FieldByName("off")

// Bytes returns the memory of l, which must be a list of Bool. The first element is the lowest bit of the first byte.
func Bytes(l capnp.List) []byte {
	if l.Len() == 0 {
		return nil
	}
	offset := reflect.ValueOf(l).FieldByIndex(offsetField.Index).Uint()
	return l.Segment().Data()[offset:][:(l.Len()+7)/8]
}

// At is like capnp.BitList.At.
func At(l capnp.List, i int) bool {
	if i < reach || l.Struct(0).IsValid() { // Then l is no list of Bool.
		return capnp.BitList(l).At(i)
	}
	return Bytes(l)[i/8]&(1<<(i%8)) != 0
}

// Set is like capnp.BitList.Set.
func Set(l capnp.List, i int, v bool) {
	switch {
	case i < reach:
		capnp.BitList(l).Set(i, v)
	case v:
		Bytes(l)[i/8] |= 1 << (i % 8)
	default:
		Bytes(l)[i/8] &^= 1 << (i % 8)
	}
}
