package storeapi

import (
	"bytes"
	"encoding/binary"
)

// IsOwner reports whether a value may be an Object of the given kind, or an Event of the object with the given key. In both
// structs, that is the first pointer, and all releases have written its text directly behind the struct. A value with any
// other layout is probably damaged, and counts as a match. Package postgres has the same test in SQL.
func IsOwner(owner string, value []byte) bool {
	const root, body = 8, 16 // offsets in a message of one segment
	if len(value) < body || binary.LittleEndian.Uint64(value) != uint64(len(value)/8-1)<<32 || binary.LittleEndian.Uint32(value[root:]) != 0 {
		return true
	}
	words, pointers := int(value[root+4]), int(value[root+6])
	pointer, text := body+8*words, body+8*(words+pointers)
	switch {
	case pointers == 0 || text > len(value):
		return true
	case binary.LittleEndian.Uint64(value[pointer:]) == 0: // An object that is being removed, or an erased event.
		return false
	case int(value[pointer]) != 4*pointers-3:
		return true
	}
	rest, isPrefix := bytes.CutPrefix(value[text:], []byte(owner))
	return isPrefix && len(rest) > 0 && rest[0] == 0
}
