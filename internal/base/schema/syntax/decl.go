package syntax

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
)

// NewID returns a random id for a file, as in @0x9d2b6f0c7a31e846.
func NewID() string { return fmt.Sprintf("@%#x", rand.Uint64()|1<<63) }

const (
	fieldExample  = "name @0 :Text;"
	methodExample = "greet @0 (name :Text) -> (reply :Text);"
)

// foreign has advice for the keywords of other languages.
var foreign = map[string]string{
	"message": "write struct", "class": "write struct", "service": "write interface", "oneof": "write `name :union {`",
	"type": "write `using Name = Text;` or `struct Name {`", "typedef": "write `using Name = Text;`", "rpc": "write `" + methodExample + "`",
	"import": "write `using Name = import \"file.capnp\";`", "repeated": "write `names @0 :List(Text);`",
	"package": "remove the line", "syntax": "remove the line", "namespace": "remove the line", "option": "use an annotation",
}

// header parses a declaration up to its semicolon or its block.
func (p *parser) header(d, parent *Decl) {
	word, next := p.peek(0), p.peek(1)
	hasFields := parent.Kind == StructDecl || parent.Kind == UnionDecl || parent.Kind == GroupDecl
	switch kind := Kind(word); {
	case parent.Kind == FileDecl && (word == "@" || word == "$"):
		p.ofFile(d, parent)
		return
	case p.ahead(1).kind == nameToken && slices.Contains([]Kind{ConstDecl, EnumDecl, StructDecl, InterfaceDecl, AnnotationDecl}, kind),
		kind == UsingDecl && next != "@" && next != ":":
		if parent.Kind == EnumDecl || parent.Kind == UnionDecl || parent.Kind == GroupDecl {
			p.fail("this %s can't be declared inside of the %s: move it out, or add the } that is missing before it", kind, parent.Kind)
		}
		p.take()
		p.declaration(d, kind)
		return
	case next != "@" && next != ":" && foreign[word] != "":
		p.guessName(d)
		p.fail("Cap'n Proto has no statement %q: %s", word, foreign[word])
	case hasFields && kind == UnionDecl && next == "{":
		d.Kind, d.Name.Span = UnionDecl, p.take().Span
	case hasFields && kind == UnionDecl && p.ahead(1).kind == nameToken:
		p.fail("the name of a union comes first: write `%s :union {`", next)
	case hasFields:
		p.field(d)
	case parent.Kind == InterfaceDecl:
		p.method(d)
	case parent.Kind == EnumDecl:
		d.Kind, d.Name = EnumerantDecl, p.name("an enumerant as in `red @0;`")
		d.Number = p.ordinal("red @0;")
	default:
		p.guessName(d)
		p.unexpected("struct, interface, enum, const, using or annotation")
	}
	d.Annotations = p.annotations()
}

// guessName names a declaration with an unknown keyword, so that its uses are no further errors.
func (p *parser) guessName(d *Decl) {
	if t := p.ahead(1); t.kind == nameToken {
		d.Name = Name{t.Span, p.peek(1)}
	}
}

// ofFile parses the id or an annotation of the file.
func (p *parser) ofFile(d, file *Decl) {
	d.Kind = FileDecl
	if p.accept("$") {
		file.Annotations = append(file.Annotations, p.annotation())
		return
	}
	if d.Number = p.id(); file.Number != nil {
		p.errorf(d.Number.Span, "the file has an id already, in line %d: remove one", p.Line(file.Number.Start))
	}
	file.Number = d.Number
}

// declaration parses what follows a keyword.
func (p *parser) declaration(d *Decl, kind Kind) {
	if d.Kind = kind; kind == UsingDecl {
		p.using(d)
		return
	}
	d.Name, d.Number = p.name("a name"), p.id()
	switch kind {
	case ConstDecl:
		const example = "const limit :UInt32 = 10;"
		p.expect(":", example)
		d.Type = p.typeExpr()
		p.expect("=", example)
		d.Value = p.expr()
	case AnnotationDecl:
		const example = "annotation label(struct, field) :Text;"
		p.expect("(", example)
		p.list(")", func() { p.target(d) })
		p.expect(":", example)
		d.Type = p.typeExpr()
	case StructDecl, InterfaceDecl:
		if p.peek(0) == "<" {
			p.fail("generic parameters stand in parentheses, as in `%s %s(T)`", kind, d.Name.Text)
		}
		d.Generics = p.generics("(", ")")
		if kind == StructDecl && p.peek(0) == "extends" {
			p.fail("only interfaces can extend others: give the struct a field of the other type")
		}
		if p.accept("extends") {
			p.expect("(", "extends(Base)")
			p.list(")", func() { d.Extends = append(d.Extends, p.expr()) })
		}
	}
	d.Annotations = p.annotations()
}

func (p *parser) using(d *Decl) {
	if p.peek(1) == "=" {
		d.Name = p.name("a name")
		p.take()
	}
	if d.Type = p.typeExpr(); d.Name.Text != "" {
		return
	}
	if d.Type.Kind != MemberExpr {
		p.errorf(d.Type.Span, "this needs a name: write `using Name = %s;`", p.Source(d.Type.Span))
		panic(skipStatement{})
	}
	d.Name = Name{Span{d.Type.End - len(d.Type.Text), d.Type.End}, d.Type.Text}
}

func (p *parser) target(d *Decl) {
	kinds := []Kind{Kind(p.peek(0))}
	if kinds[0] == "*" {
		kinds = Targets[:]
	} else if !slices.Contains(Targets[:], kinds[0]) {
		p.unexpected(fmt.Sprintf("* or one of %s", Targets))
	}
	if slices.ContainsFunc(kinds, func(k Kind) bool { return slices.Contains(d.Targets, k) }) {
		p.fail("the annotation has this target already: name each one once, or * alone")
	}
	p.take()
	d.Targets = append(d.Targets, kinds...)
}

func (p *parser) generics(opening, closing string) (names []Name) {
	if p.accept(opening) {
		p.list(closing, func() { names = append(names, p.name("the name of a generic parameter")) })
	}
	return names
}

// field parses a field, a group or a named union.
func (p *parser) field(d *Decl) {
	d.Kind, d.Name = FieldDecl, p.name("a field as in `"+fieldExample+"`")
	if kind := Kind(p.peek(1)); p.peek(0) == ":" && (kind == GroupDecl || kind == UnionDecl) {
		d.Kind, p.next = kind, p.next+2
		return
	}
	d.Number = p.ordinal(fieldExample)
	switch {
	case p.peek(0) == "!" && p.peek(1) == ":" && p.peek(2) == "union": // The ordinal places the tag, in schemas from before version 0.3.
		d.Kind, p.next = UnionDecl, p.next+3
	case p.peek(0) == ":" && (p.peek(1) == "union" || p.peek(1) == "group"):
		p.errorf(d.Number.Span, "a %s has no number, only its fields have: write `%s :%[1]s {`", p.peek(1), d.Name.Text)
		panic(skipStatement{})
	case p.peek(0) == "(":
		p.fail("a struct can't have methods: declare them in an interface")
	default:
		p.typeAndDefault(d, fieldExample)
	}
}

func (p *parser) typeAndDefault(d *Decl, example string) {
	p.expect(":", example)
	if d.Type = p.typeExpr(); p.accept("=") {
		d.Value = p.expr()
	}
}

func (p *parser) method(d *Decl) {
	d.Kind, d.Name = MethodDecl, p.name("a method as in `"+methodExample+"`")
	d.Number, d.Generics = p.ordinal(methodExample), p.generics("[", "]")
	if p.peek(0) == ":" {
		p.fail("an interface can't have fields: write a method, as in `%s @%d () -> (value :Text);`", d.Name.Text, d.Number.Int)
	}
	if d.Params = p.params(); d.Params.Kind == StreamDecl {
		p.errorf(d.Params.Span, "only results can be a stream: write `(chunk :Data) -> stream`")
	}
	switch {
	case p.accept("->"):
		d.Results = p.params()
	case p.peek(0) == ":" || p.peek(0) == "returns" || p.peek(0) == "=>":
		p.unexpected("\"->\" as in `" + methodExample + "`")
	default:
		d.Results = &Decl{Kind: ParamsDecl}
	}
}

func (p *parser) params() *Decl {
	list := &Decl{Span: p.token().Span, Kind: ParamsDecl}
	switch {
	case p.accept("stream"):
		list.Kind = StreamDecl
	case p.accept("("):
		p.list(")", func() {
			d := &Decl{Kind: ParamDecl, Name: p.name("a parameter as in `(name :Text)`")}
			d.Start = d.Name.Start
			if p.peek(0) == "@" {
				p.fail("parameters have no numbers, their order counts: write `%s :Type`", d.Name.Text)
			}
			p.typeAndDefault(d, "(name :Text)")
			d.Annotations = p.annotations()
			d.End = p.end()
			list.Members = append(list.Members, d)
		})
	case p.token().kind == nameToken || p.peek(0) == ".":
		list.Type = p.typeExpr()
	default:
		p.unexpected("a list as in `(name :Text)` or `()`")
	}
	list.End = p.end()
	return list
}

// id parses an id, if there is one.
func (p *parser) id() *Expr {
	if !p.accept("@") {
		return nil
	}
	x := p.integer()
	if x.Int < 1<<63 {
		p.errorf(x.Span, "an id has 64 bits, of which the first is set: use this new one, %s", NewID())
	}
	return x
}

func (p *parser) ordinal(example string) *Expr {
	if !p.accept("@") {
		p.unexpected("a number as in `" + example + "`")
	}
	x := p.integer()
	if x.Int > math.MaxUint16 {
		p.errorf(x.Span, "the highest number is @65535: members count from @0, without gaps")
		panic(skipStatement{})
	}
	return x
}

func (p *parser) integer() *Expr {
	if p.token().kind == numberToken {
		if x := p.number(); x.Kind == IntExpr {
			return x
		}
		p.next--
	}
	p.unexpected(`a whole number after the "@"`)
	return nil
}

func (p *parser) annotations() (all []Annotation) {
	for p.accept("$") {
		all = append(all, p.annotation())
	}
	return all
}

// annotation parses what follows a dollar sign. The last parentheses have the value, earlier ones have generic arguments.
func (p *parser) annotation() Annotation {
	x := p.expr()
	if x.Kind != ApplyExpr {
		return Annotation{Name: x}
	}
	return Annotation{x.Of, tuple(Span{x.Of.End, x.End}, x.Items)}
}
