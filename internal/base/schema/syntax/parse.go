package syntax

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/vatwork/vatwork/internal/base/osutil/textfile"
)

// MaxSize is the size of the largest schema.
const MaxSize = 8 << 20 // bytes of a schema file; beyond: an error

const maxNesting = 64 // nesting depth of declarations and expressions; beyond: an error

// Parse parses a schema. name is for errors, which are of the type [Errors]. The File has all that could be parsed, even after an error.
func Parse(name string, text []byte) (*File, error) {
	p := parse(name, text)
	return p.File, p.err()
}

type parser struct {
	*File
	tokens []packedToken
	next   int // the index of the current token
	depth  int
	errors Errors
}

// The parser panics with these.
type (
	skipStatement struct{}
	giveUp        struct{}
)

func parse(name string, text []byte) (p *parser) {
	p = &parser{File: &File{Name: name, Text: decode(text), Root: &Decl{Kind: FileDecl}}}
	defer func() {
		if r := recover(); r == (giveUp{}) {
			p.Root.Members = []*Decl{{Kind: BadDecl}}
		} else if r != nil {
			panic(r)
		}
	}()
	if len(text) > MaxSize {
		p.errorf(Span{}, "the file has more than %d bytes: split it, or embed its large values", MaxSize)
		panic(giveUp{})
	}
	p.scan()
	for p.members(p.Root); p.token().kind != endToken; p.members(p.Root) {
		p.errorf(p.take().Span, "this } closes nothing: remove it")
	}
	return p
}

// decode returns a text in UTF-8. One that is in UTF-8 already keeps its offsets.
func decode(text []byte) string {
	if textfile.HasMark(text) && !bytes.HasPrefix(text, []byte(byteOrderMark)) {
		text, _ = io.ReadAll(textfile.NewReader(bytes.NewReader(text))) // It replaces what it cannot decode.
	}
	if !bytes.Contains(text, []byte("\n")) {
		return strings.ReplaceAll(string(text), "\r", "\n")
	}
	return string(text)
}

func (p *parser) err() error {
	if len(p.errors) == 0 {
		return nil
	}
	slices.SortStableFunc(p.errors, func(a, b *Error) int { return cmp.Or(a.Line-b.Line, a.Column-b.Column) })
	return p.errors
}

// errorf reports an error after which the statement can go on.
func (p *parser) errorf(at Span, format string, args ...any) {
	if p.errors = append(p.errors, p.Errorf(at, format, args...)); len(p.errors) >= MaxErrors {
		panic(giveUp{})
	}
}

// fail reports an error at the current token, and skips the rest of the statement.
func (p *parser) fail(format string, args ...any) {
	if t := p.token(); t.kind != illegalToken {
		p.errorf(t.Span, format, args...)
	}
	panic(skipStatement{})
}

// unexpected fails because the current token is not what the grammar wants.
func (p *parser) unexpected(want string) {
	found := p.peek(0)
	switch {
	case p.token().kind == endToken:
		p.fail("expected %s, but the file ends", want)
	case len(found) > 1 && strings.Contains("=:$", found[:1]) && strings.Contains("-.", found[1:]):
		p.fail("put a space between %s and %s", found[:1], found[1:])
	case p.token().kind != textToken:
		found = strconv.Quote(found)
	}
	p.fail("expected %s, found %s", want, found)
}

func (p *parser) token() token { return p.ahead(0) }

func (p *parser) ahead(n int) token {
	t := p.tokens[min(p.next+n, len(p.tokens)-1)]
	return token{Span{int(t.start), int(t.end)}, t.kind}
}

// peek returns the text of the token that is n after the current one.
func (p *parser) peek(n int) string { return p.Source(p.ahead(n).Span) }

// end returns where the last token that was taken ends.
func (p *parser) end() int { return p.ahead(-1).End }

func (p *parser) take() token {
	t := p.token()
	p.next = min(p.next+1, len(p.tokens)-1)
	return t
}

// accept takes the current token if it has this text.
func (p *parser) accept(text string) bool {
	ok := p.peek(0) == text
	if ok {
		p.next++
	}
	return ok
}

// expect takes a symbol. example shows it in its place.
func (p *parser) expect(symbol, example string) {
	if !p.accept(symbol) {
		p.unexpected(fmt.Sprintf("%q as in `%s`", symbol, example))
	}
}

func (p *parser) name(want string) Name {
	if p.token().kind != nameToken {
		p.unexpected(want)
	}
	at := p.take().Span
	return Name{at, p.Source(at)}
}

// list parses items up to a closing bracket. A comma may follow the last one.
func (p *parser) list(closing string, item func()) {
	for !p.accept(closing) {
		item()
		if !p.accept(",") && p.peek(0) != closing {
			p.unexpected(fmt.Sprintf(`"," or %q`, closing))
		}
	}
}

func (p *parser) nest() {
	if p.depth++; p.depth > maxNesting {
		p.errorf(p.token().Span, "this is nested more than %d levels deep: give a part of it a name of its own", maxNesting)
		panic(giveUp{})
	}
}

// startsLine reports whether the current token is the first of its line, or the end of the file.
func (p *parser) startsLine() bool {
	return p.token().kind == endToken || strings.Contains(p.Text[p.end():p.token().Start], "\n")
}

// members parses statements up to a closing brace or the end of the file.
func (p *parser) members(parent *Decl) {
	for p.token().kind != endToken && p.peek(0) != "}" {
		if p.peek(0) == ";" {
			p.errorf(p.take().Span, "remove this semicolon: none follows a } or another semicolon")
		} else if d := p.statement(parent); d.Kind != FileDecl {
			parent.Members = append(parent.Members, d)
		}
	}
}

// statement parses a declaration. Its kind is FileDecl if it was the id or an annotation of the file, which go into parent.
func (p *parser) statement(parent *Decl) (d *Decl) {
	d = &Decl{Span: p.token().Span}
	first, depth := p.next, p.depth
	defer func() {
		if r := recover(); r == (skipStatement{}) {
			p.skip(first)
			d.Kind, d.End, p.depth = BadDecl, p.end(), depth
		} else if r != nil {
			panic(r)
		}
	}()
	p.header(d, parent)
	switch d.Kind {
	case StructDecl, UnionDecl, GroupDecl, EnumDecl, InterfaceDecl:
		p.block(d)
	default:
		p.semicolon(d)
	}
	if d.Kind == FileDecl && d.Number != nil {
		parent.Doc = d.Doc
	}
	return d
}

// skip moves to the end of the statement that begins with the token first.
func (p *parser) skip(first int) {
	for open := 0; p.token().kind != endToken; {
		text := p.peek(0)
		if open == 0 && p.next > first && (text == "}" || p.startsLine() && p.peek(1) == "@") {
			return
		}
		p.take()
		switch text {
		case "{":
			open++
		case "}":
			open--
		}
		if open <= 0 && (text == ";" || text == "}") {
			return
		}
	}
}

func (p *parser) semicolon(d *Decl) {
	switch after := (Span{p.end(), p.end()}); {
	case p.accept(";"):
	case p.peek(0) == ",":
		p.errorf(p.take().Span, "a declaration ends with a semicolon, not with a comma")
	case p.peek(0) == "{":
		p.fail("a %s ends with a semicolon, and has no block", d.Kind)
	case p.startsLine() || p.peek(0) == "}":
		p.errorf(after, "a semicolon is missing here")
	default:
		p.unexpected(`";"`)
	}
	d.Doc, d.End = docAt(p.Text, p.end())
}

func (p *parser) block(d *Decl) {
	open := p.token().Span
	if !p.accept("{") {
		p.unexpected(fmt.Sprintf(`"{" and the members of the %s`, d.Kind))
	}
	d.Doc, _ = docAt(p.Text, p.end())
	p.nest()
	p.members(d)
	p.depth--
	if !p.accept("}") {
		p.errorf(open, "this { is not closed: a } is missing, here or in a declaration inside")
	}
	var late string
	late, d.End = docAt(p.Text, p.end())
	d.Doc = cmp.Or(d.Doc, late)
}
