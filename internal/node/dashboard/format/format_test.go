package format

import (
	"strings"
	"testing"
	"time"
)

func TestCut(t *testing.T) {
	for _, tt := range []struct{ name, text, want string }{
		{"short", "an error", "an error"},
		{"as long as allowed", strings.Repeat("é", maxText), strings.Repeat("é", maxText)},
		{"long", strings.Repeat("a", maxText+1), strings.Repeat("a", maxText) + "…"},
		{"long, of 4 bytes each", strings.Repeat("💥", 10*maxText), strings.Repeat("💥", maxText) + "…"},
		{"not UTF-8", "a\xffb", "a?b"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if got := Cut(tt.text); got != tt.want {
				t.Errorf("Cut() = %d bytes %.20q, want %d bytes", len(got), got, len(tt.want))
			}
		})
	}
}

func TestTook(t *testing.T) {
	for _, tt := range []struct {
		of   time.Duration
		want string
	}{
		{0, "0 ns"}, {1234, "1.2 µs"}, {12_340, "12.3 µs"}, {123_400, "123 µs"}, {1_234_000, "1.2 ms"}, {3 * time.Second, "3.0 s"}, {100 * time.Second, "100 s"},
	} {
		if got := took(tt.of); got != tt.want {
			t.Errorf("took(%v) = %q, want %q", tt.of, got, tt.want)
		}
	}
}
