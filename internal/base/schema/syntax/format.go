package syntax

import (
	"slices"
	"strings"
)

// Format returns a schema in the style of the language's documentation: two spaces for each level, the usual spaces between words, and at
// most one empty line in a row. It keeps comments, the spaces that line them up, and line breaks. The result is in UTF-8 without a byte order mark, with the line ends of Unix.
// If the schema has syntax errors, Format returns them, as [Parse] does.
func Format(name string, text []byte) ([]byte, error) {
	p := parse(name, text)
	if err := p.err(); err != nil {
		return nil, err
	}
	f := &formatter{parser: p, open: []bracket{{isBlock: true}}}
	end := 0
	for p.next = range p.tokens {
		f.gap(end)
		f.write()
		end = p.token().End
		if len(f.out) >= MaxSize {
			return nil, Errors{p.Errorf(p.token().Span, "formatted, the file would have more than %d bytes: split it, or embed its large values", MaxSize)}
		}
	}
	if len(f.out) > 0 {
		f.out = append(f.out, '\n')
	}
	return f.out, nil
}

type formatter struct {
	*parser
	out          []byte
	open         []bracket // the file, and the brackets that are open
	indent       int       // of the current line
	statement    int       // the indentation of the first line of the current statement
	breaks       int       // line breaks that come before the next word
	last, before string    // the last two tokens
}

type bracket struct {
	outside, inside int // the indentation of the closing bracket, and of the lines before it
	isBlock         bool
}

// gap writes the comments from an offset up to the current token, and counts line breaks.
func (f *formatter) gap(at int) {
	docEnd := -1
	if f.last != "" && f.isBetweenStatements() {
		_, docEnd = docAt(f.Text, at)
	}
	for line := range strings.Lines(f.Text[at:f.token().Start]) {
		if space, comment, ok := strings.Cut(line, "#"); ok {
			if docEnd >= 0 && at >= docEnd { // It must not become a doc comment.
				f.breaks, docEnd = 2, -1
			}
			if len(space) < 2 || strings.Trim(space, " ") != "" { // More spaces line comments up.
				space = "  "
			}
			f.put("#"+strings.TrimRight(comment, "\r\n"), f.inner(), space)
		}
		if at += len(line); strings.HasSuffix(line, "\n") {
			f.breaks++
		}
	}
}

// inner returns the indentation of a line that begins here.
func (f *formatter) inner() int {
	top := f.open[len(f.open)-1]
	if top.isBlock && !f.isBetweenStatements() && f.peek(0) != "{" {
		return top.inside + 4
	}
	return top.inside
}

func (f *formatter) isBetweenStatements() bool { return strings.Contains(";{}", f.last) }

// write writes the current token.
func (f *formatter) write() {
	text, indent, space := f.peek(0), f.inner(), ""
	switch text {
	case "":
		return
	case ")", "]", "}":
		indent, f.open = f.open[len(f.open)-1].outside, f.open[:len(f.open)-1]
	}
	if f.needsSpace(text) {
		space = " "
	}
	if strings.HasPrefix(f.last, "`") { // Such a text ends with its line.
		f.breaks = max(1, f.breaks)
	}
	if f.isBetweenStatements() {
		f.statement = indent
	}
	f.put(strings.ReplaceAll(text, "\r\n", "\n"), indent, space)
	switch {
	case text == "{":
		f.open = append(f.open, bracket{f.statement, f.statement + 2, true})
	case text != "(" && text != "[":
	case strings.Contains(f.Text[f.token().End:f.ahead(1).Start], "\n"):
		f.open = append(f.open, bracket{f.indent, f.indent + 2, false})
	default:
		f.open = append(f.open, bracket{f.indent, f.indent + 4, false})
	}
	f.before, f.last = f.last, text
}

// put writes a token or a comment: after space, or indented in a new line.
func (f *formatter) put(text string, indent int, space string) {
	switch {
	case len(f.out) == 0:
		space = ""
	case f.breaks > 0:
		f.indent, space = indent, "\n\n"[:min(2, f.breaks)]+strings.Repeat(" ", indent)
	}
	f.out, f.breaks = append(append(f.out, space...), text...), 0
}

// needsSpace reports whether a space belongs between the last token and the next.
func (f *formatter) needsSpace(next string) bool {
	switch {
	case f.last == "":
		return false
	case isOperator(f.last[0]) && isOperator(next[0]): // They would become one token.
		return true
	case slices.Contains([]string{"(", "[", "@", ":", "$", ".", "-"}, f.last), slices.Contains([]string{")", "]", ",", ";", "!"}, next):
		return false
	case next == "(":
		return f.before == "@" || !isAlphanumeric(f.last[0]) && f.last != ")"
	case next == ".":
		return f.last == "," || f.last == "]" || f.last == "using" || isDigit(f.last[0])
	}
	return f.last != "{" || next != "}"
}
