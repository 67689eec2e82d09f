package home

import (
	"reflect"
	"testing"
)

// TestHomeOnDisk reads and writes the entries of this version and of earlier ones.
func TestHomeOnDisk(t *testing.T) {
	for text, want := range map[string]home{
		"h":     {isHere, []string{}},
		"hb":    {isHere, []string{"b"}},
		"ob":    {ownedBy, []string{"b"}},
		"ab cd": {unanswered, []string{"b", "cd"}},
	} {
		h := parseHome([]byte(text))
		if !reflect.DeepEqual(h, want) || string(h.format()) != text {
			t.Errorf("parseHome(%q) = %v, and its format() = %q, want %v", text, h, h.format(), want)
		}
	}
}
