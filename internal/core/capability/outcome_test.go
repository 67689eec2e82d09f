package capability

import (
	"slices"
	"testing"
)

// TestOriginFormat pins the stored form, which earlier releases read as an outcome without an origin.
func TestOriginFormat(t *testing.T) {
	const (
		text = `{"Forwarders":["ba7816bf8f01cfea"]}`
		gap  = text + "     "
		null = "r\x00\x00\x00\x00\x00\x00\x00\x00"
		size = "\x00\x00\x00\x05\x00\x00\x00"
	)
	origin := Origin{Forwarders: Forwarders{}.With("abc")}
	for plain, want := range map[string]string{
		null:                 null + gap,
		"r\x00" + size + gap: "r\x14" + size + gap + gap, // results that look like an origin
		`e{"Reason":"no"}`:   `e{"Reason":"no","Origin":` + text + "}",
	} {
		if got := origin.AddTo([]byte(plain)); string(got) != want {
			t.Errorf("%q is stored as %q, want %q", plain, got, want)
		}
		if got := OriginOf([]byte(want)); !slices.Equal(got.Forwarders, origin.Forwarders) {
			t.Errorf("OriginOf(%q) = %v, want %v", want, got, origin)
		}
		if got := OriginOf([]byte(plain)); got.Forwarders != nil || string(got.AddTo([]byte(plain))) != plain {
			t.Errorf("OriginOf(%q) = %v, want an empty one that adds nothing", plain, got)
		}
		for n := range len(text) {
			if got := OriginOf([]byte(want[:n])); got.Forwarders != nil {
				t.Errorf("OriginOf(%q) = %v, want none", want[:n], got)
			}
		}
	}
}

// TestForwardersOfAnotherKey covers a tail call that has a new key, and inherits the header.
func TestForwardersOfAnotherKey(t *testing.T) {
	if got := ParseForwarders(Forwarders{}.With("ann").Header("January"), "fee 7"); got != nil {
		t.Errorf("the new key has the forwarders %v", got)
	}
}
