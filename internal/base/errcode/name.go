package errcode

import "strings"

// A Name is an actor's name or an object's key in the text of an error. Pass it to Errorf, with %s. Outsiders and spans get
// "the object" in its place, and the rest of the text.
//
// Every occurrence is replaced, so a Name must not be an ordinary word. Actors' names begin with "object/".
type Name string

// namePrefix begins the mark of a Name. No text contains it, so the last release ignores such a mark, and removes it for outsiders.
const namePrefix = "\x00"

const anonymous = "the object"

// Detail returns the mark of n.
func (n Name) Detail() (id uint64, data []byte) { return PrivateID, []byte(namePrefix + n) }

// IsName reports whether a result of Marks stands for a Name.
func IsName(mark string) bool { return strings.HasPrefix(mark, namePrefix) }

// withoutNames returns text[:end], in which the names and those of their descendants are replaced.
func withoutNames(text string, end int, names []string) string {
	if len(names) == 0 {
		return text[:end]
	}
	truncatedAt := len(text)
	for _, name := range names {
		if !strings.HasSuffix(text, name) {
			truncatedAt = min(truncatedAt, indexOfTruncated(text, name))
		}
	}
	var public strings.Builder
	for i := 0; i < end; {
		n := nameLength(text[i:], names)
		if i >= truncatedAt {
			n = len(text) - i
		}
		if n == 0 {
			public.WriteByte(text[i])
			i++
			continue
		}
		public.WriteString(anonymous)
		i += n
	}
	return public.String()
}

// nameLength returns the length of the longest name at the start of text, with the path of a descendant, or 0.
func nameLength(text string, names []string) (n int) {
	for _, name := range names {
		if len(name) > n && strings.HasPrefix(text, name) {
			n = len(name)
		}
	}
	if rest := text[n:]; n > 0 && strings.HasPrefix(rest, "/") {
		path, _, _ := strings.Cut(rest, " ") // The name of a child has no spaces.
		n += len(strings.TrimRight(path, ":,"))
	}
	return n
}
