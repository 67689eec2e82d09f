package command

import "testing"

// TestQuoteIfUnclear checks that different keys never look the same in a listing.
func TestQuoteIfUnclear(t *testing.T) {
	for key, want := range map[string]string{
		"plans": "plans", "zwei Wörter": "zwei Wörter", "\xfe\x01": `"\xfe\x01"`, `\xfe`: `"\\xfe"`, "a\nb": `"a\nb"`, "a ": `"a "`, `"a"`: `"\"a\""`,
	} {
		if got := quoteIfUnclear(key); got != want {
			t.Errorf("quoteIfUnclear(%q) = %s, want %s", key, got, want)
		}
	}
}
