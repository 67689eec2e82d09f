package indexapi

import (
	"math"
	"strings"
	"testing"
	"time"
)

// TestOrder checks that positions sort like their keys, whatever the objects' IDs are, and that keys decode again.
func TestOrder(t *testing.T) {
	noon := time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)
	for _, ascending := range [][][]any{
		{{}, {false}, {false, true}, {true}},
		{{int64(math.MinInt64)}, {-256}, {int8(-1)}, {0}, {uint8(1)}, {time.February}, {255}, {256}, {int64(math.MaxInt64)}, {uint64(math.MaxUint64)}},
		{{""}, {"", "z"}, {"\x00"}, {"\x00\x01"}, {"\x00\xff"}, {"a"}, {"a", "\xff"}, {"a\x00"}, {"a\x00", ""}, {"ab"}, {"é"}, {"\xff"}},
		{{time.Time{}}, {time.Unix(-1, 5)}, {time.Unix(0, 0)}, {noon.In(time.FixedZone("", 9*3600))}, {noon.Add(1)}, {noon.AddDate(9000, 0, 0)}},
	} {
		previous := ""
		for _, parts := range ascending {
			key, err := Encode(parts)
			if err != nil || Position(key, strings.Repeat("\x00", idBytes)) <= previous {
				t.Errorf("%#v doesn't sort after its predecessor: %v", parts, err)
			}
			previous = Position(key, strings.Repeat("\xff", idBytes))
			decoded, _ := Decode(previous)
			if again, _ := Encode(decoded); again != key {
				t.Errorf("%#v decodes as %#v", parts, decoded)
			}
		}
	}
}

// TestStoredFormat fails if the keys of existing rows would no longer be found.
func TestStoredFormat(t *testing.T) {
	key, _ := Encode([]any{true, -2, "a\x00", time.Unix(3, 4)})
	const want = "jjob/rdue/b\x01i\x00\xff\xff\xff\xff\xff\xff\xff\xfesa\x00\xff\x00\x01t\x80\x00\x00\x00\x00\x00\x00\x03\x00\x00\x00\x04\x00ID"
	if got := Layout("job").Rows("due") + Position(key, "ID"); got != want {
		t.Errorf("the row's key is %q, want %q", got, want)
	}
}
