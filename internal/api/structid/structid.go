package structid

import (
	"encoding/binary"
	"reflect"
	"sync"

	"github.com/vatwork/vatwork/vat/ref"
)

const (
	word   = 8
	marker = "structID" // Its lowest bits are those of a capability's pointer, and the next ones aren't zero.

	segmentBytes = 2 * word
	addedBytes   = word + segmentBytes // The header grows, too.
)

var le = binary.LittleEndian

// Add returns a copy of a message from ref.Marshal that records id. It returns the message itself if id is 0.
func Add(message []byte, id uint64) []byte {
	if id == 0 || len(message) < word || le.Uint32(message) != 0 {
		return message
	}
	b := le.AppendUint32(make([]byte, 0, len(message)+addedBytes), 1) // two segments
	b = le.AppendUint64(append(b, message[4:word]...), segmentBytes/word)
	b = append(append(b, message[word:]...), marker...)
	return le.AppendUint64(b, id)
}

// In returns the ID that a message records, or 0.
func In(message []byte) uint64 {
	if len(message) < word+addedBytes || le.Uint32(message) != 1 || le.Uint32(message[word:]) != segmentBytes/word {
		return 0
	}
	last := 2*word + word*uint64(le.Uint32(message[4:]))
	if last+segmentBytes != uint64(len(message)) || string(message[last:][:word]) != marker {
		return 0
	}
	return le.Uint64(message[last+word:])
}

// Size returns the size that a message had before Add. Limits apply to that.
func Size(message []byte) int {
	if In(message) != 0 {
		return len(message) - addedBytes
	}
	return len(message)
}

var ids sync.Map // of reflect.Type: uint64

// Of returns the ID of the generated struct that x points to, or that its struct embeds. It returns 0 for a handwritten one.
func Of(x ref.Struct) uint64 {
	t := reflect.TypeOf(x)
	id, isKnown := ids.Load(t)
	if !isKnown {
		id = idOf(t)
		ids.Store(t, id)
	}
	return id.(uint64)
}

func idOf(t reflect.Type) uint64 {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || !reflect.PointerTo(t).Implements(reflect.TypeFor[ref.Struct]()) {
		return 0
	}
	for f := range t.Fields() {
		if f.Anonymous {
			if id := idOf(f.Type); id != 0 {
				return id
			}
		} else if f.Type == reflect.TypeFor[ref.Newer]() && f.IsExported() {
			return probe(reflect.New(t), f.Index[0])
		}
	}
	return 0
}

// probe has a generated struct read a field that its schema lacks. Generated code doesn't export the ID, but its field
// newer, a ref.Newer, then begins with it.
func probe(v reflect.Value, newer int) uint64 {
	x := v.Interface().(ref.Struct)
	words := uint32(x.CapnpSize().DataSize)/word + 1
	message := make([]byte, (2+words)*word)
	le.PutUint32(message[4:], 1+words)            // the size of the only segment
	le.PutUint16(message[word+4:], uint16(words)) // the root pointer
	message[len(message)-1] = 1
	_ = ref.Unmarshal(message, x) // The field is set even if another can't be read.
	if kept := v.Elem().Field(newer).String(); len(kept) >= word {
		return le.Uint64([]byte(kept[:word]))
	}
	return 0
}
