package command

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// TestInput splits the standard input into the parameters of calls.
func TestInput(t *testing.T) {
	for _, tt := range []struct {
		name, text string
		want       []string // each with the line on which it begins
	}{
		{"nothing", "", nil},
		{"lines", "{}\n\n  {\"a\": 1}\r\n{\"b\": 2}", []string{"1 {}", "3 {\"a\": 1}", "4 {\"b\": 2}"}},
		{"byte order mark", "\ufeff{}\r\n{}", []string{"1 {}", "2 {}"}},
		{"UTF-16 of PowerShell", "\xff\xfe{\x00}\x00\r\x00\n\x00", []string{"1 {}"}},
		{"indented", "{\n  \"a\": [\n    1\n  ]\n}\n{\n}\n", []string{"1 {\n  \"a\": [\n    1\n  ]\n}", "6 {\n}"}},
		{"brackets in a text", `{"a": "{[\"\\"}` + "\n{}\n", []string{`1 {"a": "{[\"\\"}`, "2 {}"}},
		{"text without an end", "{\"a\n{}\n", []string{`1 {"a`, "2 {}"}},
		{"too many brackets", "}}\n{}\n", []string{"1 }}", "2 {}"}},
		{"object without an end", "{}\n{\n\n", []string{"1 {}", "2 {"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			x := newInput(strings.NewReader(tt.text))
			var got []string
			for {
				params, err := x.next()
				if err != nil {
					t.Fatal(err)
				}
				if params == "" {
					break
				}
				got = append(got, fmt.Sprint(x.line, " ", params))
			}
			if !slices.Equal(got, tt.want) {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}
