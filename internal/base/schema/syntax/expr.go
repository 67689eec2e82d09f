package syntax

import (
	"encoding/hex"
	"errors"
	"math"
	"regexp"
	"strconv"
	"strings"
)

// typeExpr parses an expression where a type has to stand. It knows how other languages write types.
func (p *parser) typeExpr() *Expr {
	if p.peek(0) == "[" {
		p.fail("a list is written List(Type)")
	}
	if t := p.token(); t.kind == symbolToken && p.peek(0) != "." && p.peek(0) != "(" {
		p.unexpected("a type")
	}
	x := p.expr()
	switch p.peek(0) {
	case "<":
		p.fail("arguments of a type stand in parentheses, as in List(Text)")
	case "[":
		p.fail("a list is written List(%s), and has no fixed length", p.Source(x.Span))
	case "?":
		p.fail("all fields are optional: remove the ?")
	}
	return x
}

func (p *parser) expr() *Expr {
	depth := p.depth
	p.nest()
	x := p.operand()
	for {
		switch {
		case p.accept("."):
			x = &Expr{Kind: MemberExpr, Of: x, Text: p.name("a name after the dot").Text}
		case p.accept("("):
			x = &Expr{Kind: ApplyExpr, Of: x, Items: p.items()}
		default:
			p.depth = depth
			return x
		}
		x.Span = Span{x.Of.Start, p.end()}
		p.nest()
	}
}

func (p *parser) operand() *Expr {
	first, word := p.token(), p.peek(0)
	if first.kind == numberToken {
		return p.number()
	}
	x := &Expr{}
	switch {
	case first.kind == textToken:
		var joined strings.Builder
		for p.token().kind == textToken {
			joined.WriteString(p.text())
		}
		x.Kind, x.Text = TextExpr, joined.String()
	case first.kind == dataToken:
		x.Kind, x.Text = DataExpr, p.data()
	case word == "import" && p.ahead(1).kind == textToken:
		p.take()
		x.Kind, x.Text = ImportExpr, p.text()
	case word == "embed" && p.ahead(1).kind == textToken:
		p.take()
		x.Kind, x.Text = EmbedExpr, p.text()
	case first.kind == nameToken:
		p.take()
		x.Kind, x.Text = NameExpr, word
	case p.accept("."):
		x.Kind, x.Text = AbsoluteExpr, p.name("a name after the dot").Text
	case p.accept("-"):
		x = p.negative()
	case p.accept("["):
		x.Kind = ListExpr
		p.list("]", func() { x.Items = append(x.Items, p.expr()) })
	case p.accept("("):
		items := p.items()
		return tuple(Span{first.Start, p.end()}, items)
	case word == "{":
		p.fail("the value of a struct stands in parentheses, as in (name = \"Alice\"), and that of a list in square brackets")
	default:
		p.unexpected("a name or a value")
	}
	x.Span = Span{first.Start, p.end()}
	return x
}

// items parses what follows an opening parenthesis.
func (p *parser) items() (all []*Expr) {
	p.list(")", func() {
		var label *Name
		if next := p.peek(1); p.token().kind == nameToken && next != "" && strings.Contains("=:", next[:1]) {
			label = new(p.name("a name"))
			p.expect("=", "(name = value)")
		}
		x := p.expr()
		x.Label, all = label, append(all, x)
	})
	return all
}

// tuple returns the expression for items in parentheses. A single one without a label stands for itself.
func tuple(at Span, items []*Expr) *Expr {
	if len(items) == 1 && items[0].Label == nil {
		return items[0]
	}
	return &Expr{Span: at, Kind: TupleExpr, Items: items}
}

func (p *parser) negative() *Expr {
	if p.accept("inf") {
		return &Expr{Kind: FloatExpr, Float: math.Inf(-1)}
	}
	if p.token().kind != numberToken {
		p.unexpected(`a number after the "-"`)
	}
	x := p.number()
	x.IsNegative, x.Float = x.Kind == IntExpr && x.Int != 0, -x.Float
	return x
}

var float = regexp.MustCompile(`^\d+(\.\d*)?([eE][+-]?\d+)?$`)

func (p *parser) number() *Expr {
	text := p.peek(0)
	digits, base := text, 10
	if strings.HasPrefix(text, "0x") {
		digits, base = text[2:], 16
	} else if text[0] == '0' {
		base = 8
	}
	n, err := strconv.ParseUint(digits, base, 64)
	switch {
	case err == nil:
		return &Expr{Span: p.take().Span, Kind: IntExpr, Int: n}
	case base != 16 && strings.ContainsAny(text, ".eE") && float.MatchString(text):
		f, _ := strconv.ParseFloat(text, 64) // It is infinite if it is too large.
		return &Expr{Span: p.take().Span, Kind: FloatExpr, Float: f}
	case errors.Is(err, strconv.ErrRange):
		p.fail("this number has more than 64 bits: shorten it, or end it with .0 if it is for a float")
	}
	p.fail("%s is no number: write 10, 0x0a, 012 (octal), 1.5 or 1e3. Names begin with a letter", text)
	return nil
}

// text takes a text token, and returns what it stands for.
func (p *parser) text() string {
	t := p.take()
	rest := p.Source(t.Span)
	if rest[0] == '`' {
		return rest[1:] + "\n"
	}
	var out []byte
	for rest = rest[1 : len(rest)-1]; ; {
		plain, escaped, found := strings.Cut(rest, `\`)
		if out = append(out, plain...); !found {
			return string(out)
		}
		c, size := unescape(escaped)
		if at := t.End - len(escaped) - 2; size == 0 {
			p.errorf(Span{at, at + 2}, `unknown escape: write \\ for a backslash, \x41 for a byte, and other characters as they are`)
		}
		out, rest = append(out, c), escaped[size:]
	}
}

// unescape returns the byte for the text after a backslash, and how much of the text stands for it: 0 if it is no escape.
func unescape(text string) (c byte, size int) {
	if i := strings.IndexByte(`abfnrtv'"\?`, text[0]); i >= 0 {
		return "\a\b\f\n\r\t\v'\"\\?"[i], 1
	}
	if text[0] == 'x' && len(text) >= 3 {
		if n, err := strconv.ParseUint(text[1:3], 16, 8); err == nil {
			return byte(n), 3
		}
	}
	for ; size < min(3, len(text)) && '0' <= text[size] && text[size] <= '7'; size++ {
		c = c<<3 | (text[size] - '0')
	}
	return c, size
}

func (p *parser) data() string {
	text := p.peek(0)
	var out []byte
	var err error
	for digits := range strings.FieldsSeq(text[3 : len(text)-1]) {
		if out, err = hex.AppendDecode(out, []byte(digits)); err != nil {
			break
		}
	}
	if err != nil || len(out) == 0 {
		p.fail(`data has pairs of hex digits, as in 0x"a1 40". Write "" for none`)
	}
	p.take()
	return string(out)
}
