package wirepage

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
)

// A block holds an example. "```bytes NAME" begins a block of bytes, and "```frame NAME" a message with its segment table. Each line
// has eight bytes in hexadecimal digits, and a comment after "#".
var block = regexp.MustCompile("(?m)^```(bytes|frame) (.+)\n(?:[^`].*\n)*```$")

// Compare returns an error if blocks of the page at path differ from made, which has the expected bytes by the names of their blocks.
// If update is set, it writes them to the page instead.
func Compare(path string, made map[string][]byte, update bool) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var wrong []error
	found := map[string]bool{}
	page := block.ReplaceAllStringFunc(string(text), func(old string) string {
		parts := block.FindStringSubmatch(old)
		kind, name := parts[1], parts[2]
		example, isMade := made[name]
		if !isMade { // by this test
			return old
		}
		if found[name] {
			wrong = append(wrong, fmt.Errorf("%s: two blocks are called %q", path, name))
		}
		found[name] = true
		next := write(kind, name, example)
		if next != old && !update {
			wrong = append(wrong, fmt.Errorf("%s: %s is now (-update rewrites it)\n%s", path, name, next))
		}
		return next
	})
	for name := range made {
		if !found[name] {
			wrong = append(wrong, fmt.Errorf("%s: no block is called %q", path, name))
		}
	}
	if update {
		wrong = append(wrong, os.WriteFile(path, []byte(page), 0o644))
	}
	return errors.Join(wrong...)
}

// write returns a block.
func write(kind, name string, example []byte) string {
	var comments map[int]string
	if kind == "frame" {
		comments = explain(example)
	}
	var s strings.Builder
	fmt.Fprintf(&s, "```%s %s\n", kind, name)
	for i := 0; i < len(example); i += 8 {
		word := example[i:min(i+8, len(example))]
		comment, ok := comments[i/8]
		if !ok {
			comment = printable(word)
		}
		s.WriteString(strings.TrimRight(fmt.Sprintf("%-23s  # %s", fmt.Sprintf("% x", word), comment), " #") + "\n")
	}
	return s.String() + "```"
}

// printable returns b as quoted text without trailing zeros, or "" if b is not text.
func printable(b []byte) string {
	text := strings.TrimRight(string(b), "\x00")
	if text == "" || strings.ContainsFunc(text, func(c rune) bool { return c < ' ' || c > '~' }) {
		return ""
	}
	return fmt.Sprintf("%q", text)
}
