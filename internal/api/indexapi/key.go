package indexapi

import (
	"encoding/binary"
	"reflect"
	"strings"
	"time"

	"github.com/vatwork/vatwork/internal/api/storeapi"
)

// A Type is the type of a key's part, and the first byte of its encoding.
type Type byte

// The encodings sort bytewise like their values. They are stored, so they can't change.
const (
	Bool    Type = 'b' // then 0 or 1
	Integer Type = 'i' // then 0 if it is negative or else 1, and 8 bytes of two's complement
	String  Type = 's' // then its bytes, with 0xff after each zero, and endOfString
	Time    Type = 't' // then 8 bytes of Unix seconds with the sign bit flipped, and 4 bytes of nanoseconds
)

const endOfString = "\x00\x01"

func (t Type) String() string {
	return map[Type]string{Bool: "bool", Integer: "integer", String: "string", Time: "time"}[t]
}

const maxKeyBytes = 1024 // bytes in an encoded index key; beyond: the write or query fails

// Encode returns the encoding of a key. Integers of all sizes share one encoding, so an untyped constant in a query
// matches any field, and a field can be widened.
func Encode(parts []any) (string, error) {
	b := make([]byte, 0, 64)
	for i, part := range parts {
		t, isTime := part.(time.Time)
		switch v := reflect.ValueOf(part); {
		case isTime:
			b = binary.BigEndian.AppendUint64(append(b, byte(Time)), uint64(t.Unix())^1<<63)
			b = binary.BigEndian.AppendUint32(b, uint32(t.Nanosecond()))
		case v.Kind() == reflect.Bool:
			b = append(b, byte(Bool), bit(v.Bool()))
		case v.CanInt():
			b = binary.BigEndian.AppendUint64(append(b, byte(Integer), bit(v.Int() >= 0)), uint64(v.Int()))
		case v.CanUint():
			b = binary.BigEndian.AppendUint64(append(b, byte(Integer), 1), v.Uint())
		case v.Kind() == reflect.String:
			b = append(b, beginString(v.String())+endOfString...)
		default:
			return "", storeapi.Refuse(storeapi.InvalidArgument, "part %d of a key has the type %T: want a string, an integer, a bool or a time.Time", i+1, part)
		}
	}
	if len(b) > maxKeyBytes {
		return "", storeapi.Refuse(storeapi.LimitExceeded, "a key has %d bytes: at most %d are allowed", len(b), maxKeyBytes)
	}
	return string(b), nil
}

func bit(is bool) byte {
	if is {
		return 1
	}
	return 0
}

// beginString returns the common prefix of the encodings of all strings that begin with s.
func beginString(s string) string {
	return string(rune(String)) + strings.ReplaceAll(s, "\x00", "\x00\xff")
}

// Decode returns the parts of an encoded key, as bool, int64, uint64, string or time.Time, and their types. It stops at
// the first byte that doesn't begin a part, so it also accepts a row's position.
func Decode(key string) (parts []any, types []Type) {
	for key != "" {
		t, rest := Type(key[0]), key[1:]
		switch {
		case t == Bool && len(rest) >= 1:
			parts, key = append(parts, rest[0] == 1), rest[1:]
		case t == Integer && len(rest) >= 9 && rest[0] == 0:
			parts, key = append(parts, int64(binary.BigEndian.Uint64([]byte(rest[1:9])))), rest[9:]
		case t == Integer && len(rest) >= 9:
			parts, key = append(parts, binary.BigEndian.Uint64([]byte(rest[1:9]))), rest[9:]
		case t == Time && len(rest) >= 12:
			seconds, nanoseconds := binary.BigEndian.Uint64([]byte(rest[:8]))^1<<63, binary.BigEndian.Uint32([]byte(rest[8:12]))
			parts, key = append(parts, time.Unix(int64(seconds), int64(nanoseconds)).UTC()), rest[12:]
		case t == String:
			s, after, _ := strings.Cut(rest, endOfString)
			parts, key = append(parts, strings.ReplaceAll(s, "\x00\xff", "\x00")), after
		default:
			return parts, types
		}
		types = append(types, t)
	}
	return parts, types
}
