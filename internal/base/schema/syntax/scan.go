package syntax

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	byteOrderMark = "\ufeff"
	spaces        = " \t\f\v\r\n"
	operators     = "!$%&*+-./:<=>?@^|~"
)

type tokenKind uint8

const (
	endToken     tokenKind = iota
	nameToken              // also keywords: none is reserved
	numberToken            // may be malformed
	textToken              // with quotes, or a line that begins with a backtick
	dataToken              // 0x"…"
	symbolToken            // a bracket, a comma, a semicolon or a run of operators
	illegalToken           // its error is reported
)

type token struct {
	Span
	kind tokenKind
}

// A packedToken is half as large. A file can have millions.
type packedToken struct {
	start, end int32
	kind       tokenKind
}

// scan splits the text into tokens, of which the last is an endToken. Comments and spaces are the gaps between them.
func (p *parser) scan() {
	text := p.Text
	if strings.IndexByte(text[:min(len(text), 2)], 0) >= 0 {
		p.notText(0)
	}
	p.tokens = make([]packedToken, 0, len(text)/3+1)
	for at := 0; at < len(text); {
		kind, size := p.scanToken(at)
		if kind != endToken {
			p.tokens = append(p.tokens, packedToken{int32(at), int32(at + size), kind})
		}
		at += size
	}
	p.tokens = append(p.tokens, packedToken{int32(len(text)), int32(len(text)), endToken})
}

// scanToken returns the token at an offset. It returns endToken for text that the parser doesn't see.
func (p *parser) scanToken(at int) (kind tokenKind, size int) {
	rest := p.Text[at:]
	switch c := rest[0]; {
	case strings.IndexByte(spaces, c) >= 0:
		return endToken, 1
	case c == '#':
		return endToken, until(rest, "\n")
	case isLetter(c):
		return nameToken, run(rest, isAlphanumeric)
	case c == '"':
		return p.scanQuoted(at, 0, textToken)
	case strings.HasPrefix(rest, `0x"`):
		return p.scanQuoted(at, 2, dataToken)
	case c == '`':
		return textToken, until(rest, "\r\n")
	case isDigit(c):
		return numberToken, numberSize(rest)
	case strings.IndexByte("()[]{},;", c) >= 0:
		return symbolToken, 1
	case strings.HasPrefix(rest, "//"):
		p.errorf(Span{at, at + 2}, "comments begin with #")
		return endToken, until(rest, "\n")
	case strings.HasPrefix(rest, "/*"):
		p.errorf(Span{at, at + 2}, "comments begin with #, on each of their lines")
		_, after, _ := strings.Cut(rest[2:], "*/")
		return endToken, len(rest) - len(after)
	case isOperator(c):
		return symbolToken, run(rest, isOperator)
	case strings.HasPrefix(rest, byteOrderMark):
		return endToken, len(byteOrderMark)
	}
	return p.scanIllegal(at)
}

// scanQuoted returns the token whose opening quote follows a prefix. Only data can go on in the next line.
func (p *parser) scanQuoted(at, prefix int, kind tokenKind) (tokenKind, int) {
	rest := p.Text[at:]
	size := prefix + 1
	for ; size < len(rest) && (rest[size] != '\n' || kind == dataToken); size++ {
		if rest[size] == '"' {
			return kind, size + 1
		}
		if rest[size] == '\\' && size+1 < len(rest) && rest[size+1] != '\n' {
			size++
		}
	}
	p.errorf(Span{at, at + size}, `the closing " is missing. To go on in the next line, close the text here and open another one there`)
	return illegalToken, size
}

func (p *parser) scanIllegal(at int) (kind tokenKind, size int) {
	const quotes = "'‘’“”„"
	rest := p.Text[at:]
	r, size := utf8.DecodeRuneInString(rest)
	switch place := (Span{at, at + size}); {
	case r == 0 || r == utf8.RuneError && size == 1:
		p.notText(at)
	case strings.ContainsRune(quotes, r):
		p.errorf(place, `texts stand between plain double quotes, as in "text"`)
		if end := strings.IndexAny(rest[size:], quotes+"\n"); end >= 0 && rest[size+end] != '\n' {
			_, closing := utf8.DecodeRuneInString(rest[size+end:])
			size += end + closing
		}
	case unicode.IsSpace(r) || unicode.Is(unicode.Cf, r):
		p.errorf(place, "the character %U is invisible, but no space: replace it with a space", r)
		return endToken, size
	default:
		p.errorf(place, "%q can only stand in texts and comments: names have the letters A to Z, and digits", r)
	}
	return illegalToken, size
}

func (p *parser) notText(at int) {
	p.errorf(Span{at, at + 1}, "the file is not text in UTF-8, or in UTF-16 with a byte order mark: save it as UTF-8")
	panic(giveUp{})
}

// numberSize returns the size of the number that text begins with, including letters that make it malformed.
func numberSize(text string) int {
	isPart := func(c byte) bool { return isAlphanumeric(c) || c == '.' }
	size := run(text, isPart)
	hasExponent := text[size-1]|0x20 == 'e' && !strings.HasPrefix(text, "0x")
	if hasExponent && size < len(text) && (text[size] == '+' || text[size] == '-') {
		size += 1 + run(text[size+1:], isPart)
	}
	return size
}

// docAt returns the doc comment at an offset, and where it ends. It begins in the same line or the next, and has no empty line in it.
func docAt(text string, at int) (doc string, end int) {
	var lines strings.Builder
	rest := strings.TrimLeft(text[at:], " \t\f\v")
	rest = strings.TrimPrefix(strings.TrimPrefix(rest, "\r"), "\n")
	for end = at; ; end = len(text) - len(rest) {
		comment, ok := strings.CutPrefix(strings.TrimLeft(rest, " \t\f\v"), "#")
		if !ok {
			return lines.String(), end
		}
		comment, rest, _ = strings.Cut(strings.TrimPrefix(comment, " "), "\n")
		lines.WriteString(strings.TrimRight(comment, "\r"))
		lines.WriteByte('\n')
	}
}

// run returns how many bytes at the start of text are of a class.
func run(text string, isOfClass func(byte) bool) (size int) {
	for size < len(text) && isOfClass(text[size]) {
		size++
	}
	return size
}

// until returns how many bytes of text come before the first of some characters.
func until(text, ends string) int {
	if i := strings.IndexAny(text, ends); i >= 0 {
		return i
	}
	return len(text)
}

func isLetter(c byte) bool       { return 'a' <= c|0x20 && c|0x20 <= 'z' || c == '_' }
func isDigit(c byte) bool        { return '0' <= c && c <= '9' }
func isAlphanumeric(c byte) bool { return isLetter(c) || isDigit(c) }
func isOperator(c byte) bool     { return strings.IndexByte(operators, c) >= 0 }
