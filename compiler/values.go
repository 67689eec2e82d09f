package compiler

import (
	"encoding/binary"
	"errors"
	"math"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/schema/syntax"
	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// A value is a constant, a default or the value of an annotation. The zero value stands for none: a null pointer, or zero.
type value struct {
	typ   ref
	bits  uint64 // of a number, a boolean or an enumerant. Signed integers have 64.
	text  string // of Text and Data
	parts *parts // of a struct or a list
}

type parts struct {
	data     []byte       // the data section of a struct
	items    []value      // the pointers of a struct, or the elements of a list
	embedded capnp.Struct // a struct from a file, in place of the others
	steps    int          // to write it
}

func (v value) steps() int {
	if v.parts == nil {
		return 1 + len(v.text)/bytesPerStep
	}
	return 1 + v.parts.steps
}

// keywords are the values that have a name.
var keywords = map[string]value{
	"void": {typ: builtinType("Void")}, "false": {typ: builtinType("Bool")}, "true": {typ: builtinType("Bool"), bits: 1},
	"inf": {typ: builtinType("Float64"), bits: math.Float64bits(math.Inf(1))}, "nan": {typ: builtinType("Float64"), bits: 0x7ff8 << 48},
}

// constant returns the value of a constant.
func (c *compilation) constant(n *node) value {
	if c.shape(n); n.state == untouched {
		c.workOut(n, func() { n.value = c.evaluate(n.parent, n.Value, n.typ) })
	}
	return n.value
}

// preset returns the default of a field.
func (c *compilation) preset(m *member) value {
	switch {
	case m.Value == nil || m.state == done:
	case m.Value.Kind != syntax.NameExpr || m.Value.Text != "null" || m.Kind == syntax.FieldDecl && m.typ.basic().Kind == types.Enum:
		m.preset = c.evaluate(m.scope, m.Value, m.typ)
	case m.Kind != syntax.ParamDecl || m.typ.node != nil && !m.typ.isPointer():
		c.errorf(m.scope, m.Value.Span, "only parameters of a pointer type can have the default null: remove it")
	}
	m.state = done
	return m.preset
}

// evaluate returns x as a value of a type. A value for the first field of a struct stands for the struct.
func (c *compilation) evaluate(scope *node, x *syntax.Expr, typ ref) value {
	if typ.node == nil {
		return value{}
	}
	if typ.kind() == genericParam {
		c.errorf(scope, x.Span, "the generic parameter %s can stand for any type, so no value fits it: remove this one", typ.name())
		return value{}
	}
	v := c.literal(scope, x, typ)
	if v.typ.node == nil {
		return v
	}
	if converted, ok := c.convert(scope, x, v, typ); ok {
		return converted
	}
	if typ.kind() == syntax.StructDecl {
		s := c.newStruct(scope, x, typ)
		c.assignFirst(scope, x, s, typ, v)
		return s
	}
	return c.mismatch(scope, x, typ)
}

// examples end the errors about values of the wrong type.
var examples = map[types.Kind]string{
	types.Void: ", which is void", types.Bool: ": true or false", types.Int: ", as in 1", types.Uint: ", as in 1", types.Float: ", as in 1",
	types.Text: `, as in "text"`, types.Data: `, as in 0x"a1 40"`, types.List: ", as in [a, b]", types.Struct: ", as in (field = value)",
	types.Enum:      ": the name of an enumerant, without quotes",
	types.Interface: ", but interfaces have none: remove it",
	types.Any:       ": a constant that is a struct or a list",
}

func (c *compilation) mismatch(scope *node, x *syntax.Expr, typ ref) value {
	c.errorf(scope, x.Span, "expected a value of the type %s%s", typ.name(), examples[typ.basic().Kind])
	return value{}
}

// literal returns x with the type that it has by itself. Where it has none, as a list doesn't, that is typ.
func (c *compilation) literal(scope *node, x *syntax.Expr, typ ref) value {
	switch x.Kind {
	case syntax.IntExpr:
		if !x.IsNegative {
			return value{typ: builtinType("UInt64"), bits: x.Int}
		}
		if x.Int > 1<<63 {
			c.errorf(scope, x.Span, "the lowest integer is %d", int64(math.MinInt64))
		}
		return value{typ: builtinType("Int64"), bits: -x.Int}
	case syntax.FloatExpr:
		return value{typ: builtinType("Float64"), bits: math.Float64bits(x.Float)}
	case syntax.TextExpr, syntax.DataExpr:
		if typ.is("Data") {
			return value{typ: typ, text: x.Text}
		}
		if x.Kind == syntax.TextExpr {
			return value{typ: builtinType("Text"), text: x.Text}
		}
	case syntax.ListExpr:
		if typ.is("List") {
			return c.list(scope, x, typ)
		}
	case syntax.TupleExpr:
		if typ.kind() == syntax.StructDecl {
			s := c.newStruct(scope, x, typ)
			c.fill(scope, x, s, typ)
			return s
		}
	case syntax.EmbedExpr:
		return c.embed(scope, x, typ)
	default:
		return c.named(scope, x, typ)
	}
	return c.mismatch(scope, x, typ)
}

// named returns the value of a keyword, an enumerant or a constant.
func (c *compilation) named(scope *node, x *syntax.Expr, typ ref) value {
	if x.Kind == syntax.NameExpr && typ.kind() == syntax.EnumDecl {
		c.shape(typ.node)
		if m := typ.node.member(x.Text); m != nil {
			return value{typ: typ, bits: m.Number.Int}
		}
	} else if v, ok := keywords[x.Text]; ok && x.Kind == syntax.NameExpr {
		return v
	}
	if x.Kind == syntax.NameExpr {
		return c.unknownValue(scope, x, typ)
	}
	r := c.resolve(scope, x)
	switch {
	case r.node == nil:
	case r.kind() != syntax.ConstDecl:
		c.wrongKind(scope, x, r, "a value")
	case r.node.state == underWay:
		c.errorf(scope, x.Span, circular, r.name())
	default:
		if v := c.constant(r.node); v.typ.node != nil {
			v.typ = c.bind(scope, x.Span, r.node.typ, r.brand)
			c.spend(scope, x.Span, v.steps())
			return v
		}
	}
	return value{}
}

// unknownValue reports a plain name that is no keyword and no enumerant.
func (c *compilation) unknownValue(scope *node, x *syntax.Expr, typ ref) value {
	for n := scope; n != nil; n = n.parent {
		if n.names[x.Text] != nil && isLower(x.Text[0]) {
			c.errorf(scope, x.Span, "a constant is written with its scope, so that it doesn't look like an enumerant: write %s.%s", n.Name.Text, x.Text)
			return value{}
		}
	}
	if typ.kind() != syntax.EnumDecl {
		return c.mismatch(scope, x, typ)
	}
	c.noMember(scope, x.Span, typ, "enumerant", x.Text)
	return value{}
}

func (c *compilation) noMember(scope *node, at syntax.Span, typ ref, what, name string) {
	if !typ.node.isBroken {
		c.errorf(scope, at, "%s has no %s %s%s", typ.name(), what, name, didYouMean(name, typ.node.byName))
	}
}

// convert returns v as a value of a type, if it is one.
func (c *compilation) convert(scope *node, x *syntax.Expr, v value, typ ref) (_ value, ok bool) {
	from, to := v.typ.basic(), typ.basic()
	converted := value{typ: typ, bits: v.bits}
	switch isNegative := from.Kind == types.Int && int64(v.bits) < 0; {
	case isInteger(from) && isInteger(to):
		lowest, highest := int64(0), uint64(math.MaxUint64)>>(64-to.Bits)
		if to.Kind == types.Int {
			lowest, highest = -1<<(to.Bits-1), highest>>1
		}
		if isNegative && int64(v.bits) < lowest || !isNegative && v.bits > highest {
			c.errorf(scope, x.Span, "%s has the values from %d to %d: choose one of them, or another type", typ.name(), lowest, highest)
		}
	case to.Kind == types.Float && isNegative:
		converted.bits = floatBits(int64(v.bits), to)
	case to.Kind == types.Float && isInteger(from):
		converted.bits = floatBits(v.bits, to)
	case to.Kind == types.Float && from.Kind == types.Float:
		converted.bits = floatBits(from.Float(v.bits), to)
	case to.Kind == types.Any:
		return v, from.Kind == types.Struct && (typ.is("AnyPointer") || typ.is("AnyStruct")) ||
			from.Kind == types.List && (typ.is("AnyPointer") || typ.is("AnyList"))
	default:
		return v, v.typ.equal(typ)
	}
	return converted, true
}

func isInteger(t *types.Type) bool { return t.Kind == types.Int || t.Kind == types.Uint }

func floatBits[T int64 | uint64 | float64](number T, to *types.Type) uint64 {
	if to.Bits == 32 {
		return uint64(math.Float32bits(float32(number)))
	}
	return math.Float64bits(float64(number))
}

func (c *compilation) list(scope *node, x *syntax.Expr, typ ref) value {
	list := &parts{items: make([]value, len(x.Items))}
	if typ.element().kind() == syntax.StructDecl { // Even an empty list has the size of its elements.
		c.shape(typ.element().node)
	}
	for i, item := range x.Items {
		list.items[i] = c.evaluate(scope, item, typ.element())
		list.steps += list.items[i].steps()
	}
	return value{typ: typ, parts: list}
}

func (c *compilation) newStruct(scope *node, x *syntax.Expr, typ ref) value {
	c.shape(typ.node)
	l := typ.node.layout
	c.spend(scope, x.Span, 1+l.Words()+l.Pointers)
	return value{typ: typ, parts: &parts{data: make([]byte, 8*l.Words()), items: make([]value, l.Pointers), steps: l.Words() + l.Pointers}}
}

// fill assigns the items of a tuple to the fields of s, or of a group in it.
func (c *compilation) fill(scope *node, tuple *syntax.Expr, s value, of ref) {
	for _, x := range tuple.Items {
		if x.Label == nil {
			c.errorf(scope, x.Span, "this needs the name of its field, as in (field = value)")
			continue
		}
		m := of.node.member(x.Label.Text)
		if m == nil {
			c.noMember(scope, x.Label.Span, of, "field", x.Label.Text)
			continue
		}
		if m.group == nil {
			c.assign(s, of.node, m, c.evaluate(scope, x, c.bind(scope, x.Span, m.typ, of.brand)))
			continue
		}
		c.assign(s, of.node, m, value{})
		c.clear(scope, x, s, m.group)
		if group := (ref{m.group, of.brand}); x.Kind == syntax.TupleExpr {
			c.fill(scope, x, s, group)
		} else if v := c.literal(scope, x, group); v.typ.node != nil {
			c.assignFirst(scope, x, s, group, v)
		}
	}
}

// clear gives the fields of a group their defaults. It may have been set before, or another member of its union.
func (c *compilation) clear(scope *node, x *syntax.Expr, s value, group *node) {
	c.spend(scope, x.Span, len(group.members))
	for _, m := range group.members {
		if m.tag != 0 && m.tag != noTag {
			continue
		}
		if c.assign(s, group, m, value{bits: c.numberPreset(m)}); m.group != nil {
			c.clear(scope, x, s, m.group)
		}
	}
}

// numberPreset returns the default of a field in the data section, with which its values are combined.
func (c *compilation) numberPreset(m *member) uint64 {
	if m.typ.bits() == 0 {
		return 0
	}
	return c.preset(m).bits
}

// assignFirst assigns v to the first field of s, or of a group in it.
func (c *compilation) assignFirst(scope *node, x *syntax.Expr, s value, of ref, v value) {
	if len(of.node.members) > 0 && of.node.members[0].typ.node != nil {
		m := of.node.members[0]
		if v, ok := c.convert(scope, x, v, c.bind(scope, x.Span, m.typ, of.brand)); ok {
			c.assign(s, of.node, m, v)
			return
		}
	}
	c.mismatch(scope, x, of)
}

// assign sets a member of n, which is the struct s or a group in it.
func (c *compilation) assign(s value, n *node, m *member, v value) {
	if m.tag != noTag && n.union.Tag+16 <= 8*len(s.parts.data) { // A union with an error may have no tag.
		setBits(s.parts.data, n.union.Tag, 16, uint64(m.tag))
	}
	if m.typ.isPointer() {
		s.parts.items[m.offset] = v
		s.parts.steps += v.steps()
	} else if size := m.typ.bits(); size > 0 {
		setBits(s.parts.data, m.offset, size, v.bits^c.numberPreset(m))
	}
}

func setBits(data []byte, offset, size int, bits uint64) {
	word, mask := data[offset/64*8:], (uint64(1)<<size-1)<<(offset%64)
	binary.LittleEndian.PutUint64(word, binary.LittleEndian.Uint64(word)&^mask|bits<<(offset%64)&mask)
}

// embed returns the content of a file as a value.
func (c *compilation) embed(scope *node, x *syntax.Expr, typ ref) value {
	if !typ.is("Text") && !typ.is("Data") && typ.kind() != syntax.StructDecl {
		c.errorf(scope, x.Span, "only Text, Data and structs can be embedded, not %s", typ.name())
		return value{}
	}
	content, ok := c.embedFile(scope, x)
	if c.spend(scope, x.Span, len(content)/bytesPerStep); !ok {
		return value{}
	}
	if typ.kind() != syntax.StructDecl {
		return value{typ: typ, text: content}
	}
	root, err := copyOfRoot([]byte(content))
	if err != nil {
		c.errorf(scope, x.Span, "%q is no message in the binary, unpacked encoding: %v", x.Text, err)
		return value{}
	}
	s := c.newStruct(scope, x, typ)
	if root.IsValid() {
		s.parts.embedded = root
		s.parts.steps += len(root.Segment().Data()) / 8
	}
	c.spend(scope, x.Span, s.steps())
	return s
}

// copyOfRoot returns the root of a message. Copying checks all its pointers.
func copyOfRoot(message []byte) (capnp.Struct, error) {
	msg, err := capnp.Unmarshal(message)
	if err != nil {
		return capnp.Struct{}, err
	}
	msg.ResetReadLimit(8 * maxSteps)
	root, err := msg.Root()
	if err != nil {
		return capnp.Struct{}, err
	}
	if root.IsValid() && !root.Struct().IsValid() {
		return capnp.Struct{}, errors.New("its root is no struct")
	}
	copied, _ := capnp.NewSingleSegmentMessage(nil)
	if err := copied.SetRoot(root); err != nil {
		return capnp.Struct{}, err
	}
	copied.ResetReadLimit(math.MaxUint64)
	root, err = copied.Root()
	return root.Struct(), err
}
