package mermaid

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"unicode/utf8"
)

// A Diagram writes a sequence diagram line by line. It ignores write errors, so its writer must keep them, as a bufio.Writer does.
type Diagram struct {
	w   io.Writer
	ids map[string]string // of the declared participants, by name
}

// New writes the first line of a diagram.
func New(w io.Writer) *Diagram {
	fmt.Fprintln(w, "sequenceDiagram")
	return &Diagram{w: w, ids: map[string]string{}}
}

// Participant declares a participant, unless it is already declared. Mermaid draws participants in this order.
func (d *Diagram) Participant(name string) {
	switch {
	case d.ids[name] != "":
	case isID(name):
		d.ids[name] = name
		fmt.Fprintf(d.w, "    participant %s\n", name)
	default:
		d.ids[name] = fmt.Sprint("vat_", len(d.ids)+1)
		fmt.Fprintf(d.w, "    participant %s as %s\n", d.ids[name], escape(name))
	}
}

// Message draws an arrow between two participants, which need not be declared.
func (d *Diagram) Message(from, to, text string) {
	from, to = d.id(from), d.id(to)
	fmt.Fprintf(d.w, "    %s->>%s: %s\n", from, to, escape(text))
}

func (d *Diagram) id(name string) string {
	if isID(name) {
		return name
	}
	d.Participant(name)
	return d.ids[name]
}

var (
	word    = regexp.MustCompile(`^[a-z][a-z0-9]*$`)
	keyword = regexp.MustCompile(`^(?:acc|act|alt|and|as|auto|box|break|constructor|create|critical|de|else|end|left|link|loop|note|off|opt|over|` +
		`par|prop|rect|right|seq|title|x)|style`)
)

// isID reports whether a name can be its participant's ID. Mermaid can't parse most punctuation there, or a leading keyword.
func isID(name string) bool { return word.MatchString(name) && !keyword.MatchString(name) }

// markup matches whatever Mermaid interprets in a label: separators, entities, HTML, comments and directives, math, Markdown, the
// placeholders that its parser uses for entities, the prefix wrap:, and two words after which it rewrites a line that has entities.
var markup = regexp.MustCompile("[#;&<>%$`*\\\\ﬂ¶\\p{Cc}\\p{Zl}\\p{Zp}]|(?i:wrap:)|style|classDef")

// escape replaces the first character of each piece of markup with an entity code.
func escape(text string) string {
	return cmp.Or(markup.ReplaceAllStringFunc(text, func(found string) string {
		r, size := utf8.DecodeRuneInString(found)
		return fmt.Sprintf("#%d;%s", r, found[size:])
	}), "#32;")
}
