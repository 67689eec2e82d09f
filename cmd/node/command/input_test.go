package command

import (
	"fmt"
	"os"
	"path/filepath"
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

// An error in indented JSON names the line of the mistake, and not the line on which the value begins.
func TestLineOfMistake(t *testing.T) {
	file := filepath.Join(t.TempDir(), "shop.capnp")
	schema := "@0xb3c1d7e95a640301; interface Shop { buy @0 (item :Text, counts :List(UInt8)) -> (); }"
	if err := os.WriteFile(file, []byte(schema), 0o600); err != nil {
		t.Fatal(err)
	}
	address := serveProxy(t, true)
	for name, tt := range map[string]struct{ text, want string }{
		"comma too many":   {"\n{\n\n  \"item\": \"a\",\n}\n", "line 4: "},
		"comma missing":    {"{\r\n  \"item\": \"a\"\r\n\r\n  \"counts\": []\r\n}", "line 4: "},
		"text without end": {"{\n\n  \"item\": \"a\n}\n", "line 3: "},
		"unknown field":    {"{\n  \"item\": \"a\",\n  \"cuonts\": []\n}\n", "line 3: "},
		"wrong element":    {"{\n  \"counts\": [\n    1,\n    256\n  ]\n}\n", "line 4: buy: counts: [1]"},
	} {
		cmd, _, stderr := vatnode(t, t.TempDir(), "call", address, "Shop.buy", "-", "--schema", file)
		cmd.Stdin = strings.NewReader(tt.text)
		if err := cmd.Run(); err == nil || !strings.Contains(stderr.String(), tt.want) {
			t.Errorf("%s: got %v, %s, want %q", name, err, stderr, tt.want)
		}
	}
}
