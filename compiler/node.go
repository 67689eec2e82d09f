package compiler

import (
	"crypto/md5"
	"encoding/binary"
	"slices"
	"strings"

	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/compiler/internal/layout"
	"github.com/vatwork/vatwork/internal/base/schema/syntax"
)

// Kinds of nodes that are no declarations in a file.
const (
	builtin      syntax.Kind = "built-in type"
	genericParam syntax.Kind = "generic parameter"
)

// A node is something that a name can stand for, a group, or the list of parameters or results of a method.
type node struct {
	*syntax.Decl
	file   *file // nil for a built-in type
	parent *node
	id     uint64
	self   *brand            // the brand of the names in it: its generic parameters, and those around it, stand for themselves
	which  schema.Type_Which // of a built-in type
	index  int               // of a generic parameter; for AnyPointer and its kinds, the member of Type.anyPointer.unconstrained

	// These are set by expand.
	names    map[string]*node // nested and aliases
	generics map[string]*node
	nested   []*node
	aliases  []*node

	// These are set by shape.
	members  []*member // in the order of their ordinals
	byName   map[string]*member
	isBroken bool // a syntax error may hide a member of byName
	layout   *layout.Struct
	union    *layout.Union
	unnamed  []*node // the groups of a struct at all depths, or the lists of an interface
	extends  []ref
	typ      ref // of a constant or an annotation; the target of an alias
	isShaped bool

	value       value // of a constant
	state       state // of value, or of the target of an alias
	annotations []annotation
	isNeeded    bool
}

// A state tells how far something is worked out that may depend on itself.
type state uint8

const (
	untouched state = iota
	underWay
	done
)

// A member is a field, an enumerant or a method.
type member struct {
	*syntax.Decl
	codeOrder   int
	annotations []annotation

	scope  *node // where the names in a field are looked up
	typ    ref
	space  layout.Space
	offset int // in bits, or the index of a pointer
	tag    int // the discriminant, or noTag
	first  int // the lowest ordinal in it
	group  *node
	preset value // the default
	state  state // of preset

	params, results ref
}

// newChild returns a node in n.
func (c *compilation) newChild(n *node, d *syntax.Decl, id uint64) *node {
	c.spend(n, d.Name.Span, stepsPerNode)
	child := &node{Decl: d, file: n.file, parent: n, id: id, self: n.self}
	if len(d.Generics) > 0 {
		child.self = newBrand(child, nil, n.self)
	}
	return child
}

// derivedID returns the id of something that the schema gives none, from the id around it and from what tells it apart there.
func derivedID(parent uint64, key ...byte) uint64 {
	sum := md5.Sum(append(binary.LittleEndian.AppendUint64(make([]byte, 0, 64), parent), key...))
	return binary.BigEndian.Uint64(sum[:]) | 1<<63
}

// expand creates the nodes that are declared in n.
func (c *compilation) expand(n *node) {
	if n.names != nil || len(n.Members)+len(n.Generics) == 0 || n.file == nil {
		return
	}
	n.names, n.generics = map[string]*node{}, map[string]*node{}
	c.limit(n, n.Name.Span, len(n.Generics), maxTypeSize, "this has more than %d generic parameters")
	for i, name := range slices.Backward(n.Generics) {
		n.generics[name.Text] = &node{Decl: &syntax.Decl{Kind: genericParam, Name: name}, file: n.file, parent: n, index: i}
	}
	for _, d := range n.Members {
		var child *node
		switch d.Kind {
		case syntax.BadDecl:
			child = c.newChild(n, d, 0)
		case syntax.UsingDecl:
			child = c.newChild(n, d, 0)
			n.aliases = append(n.aliases, child)
		case syntax.ConstDecl, syntax.EnumDecl, syntax.StructDecl, syntax.InterfaceDecl, syntax.AnnotationDecl:
			if child = c.newChild(n, d, derivedID(n.id, []byte(d.Name.Text)...)); d.Number != nil {
				child.id = d.Number.Int
			}
			n.nested = append(n.nested, child)
		default:
			continue
		}
		if n.names[d.Name.Text] != nil { // checkNames reports it. Another id keeps what is declared in it from clashing, too.
			child.id = derivedID(child.id, binary.AppendUvarint(nil, uint64(d.Start))...)
		} else if n.names[d.Name.Text] = child; child.id != 0 && n.id != 0 {
			c.register(child)
		}
	}
}

// register checks that the id of n is unique. A program may have its own copy of a standard file.
func (c *compilation) register(n *node) {
	other := c.byID[n.id]
	switch {
	case other == nil || other.file.path == "":
		c.byID[n.id] = n
	case n.file.path == "":
	case n.Number != nil:
		c.errorf(n, n.Number.Span, "%s:%d has the same id: give the newer one this id, %s", other.file.Name, other.line(), syntax.NewID())
		n.id = 0
	default:
		c.errorf(n, n.Name.Span, "%s:%d has the same id as this: write one after the name, such as %s", other.file.Name, other.line(), syntax.NewID())
	}
}

func (n *node) line() int {
	if n.Number != nil {
		return n.file.Line(n.Number.Start)
	}
	return n.file.Line(n.Start)
}

func hasBadMember(d *syntax.Decl) bool {
	return slices.ContainsFunc(d.Members, func(m *syntax.Decl) bool { return m.Kind == syntax.BadDecl || isGroup(m) && hasBadMember(m) })
}

// checkNames checks the names of declarations that share a scope with those in seen.
func (c *compilation) checkNames(n *node, decls []*syntax.Decl, seen map[string]*syntax.Decl) {
	for _, d := range decls {
		if d.Kind == syntax.BadDecl {
			continue
		}
		name := d.Name.Text
		switch other := seen[name]; {
		case other == nil:
			seen[name] = d
		case name == "":
			c.errorf(n, d.Name.Span, "there is a union without a name in line %d already: name this one, as in `kind :union {`", n.file.Line(other.Start))
		default:
			c.errorf(n, d.Name.Span, "%s is declared in line %d already: rename one of them", name, n.file.Line(other.Start))
		}
		if name == "" {
			c.checkNames(n, d.Members, seen)
		} else if c.checkStyle(n, d); isGroup(d) {
			c.checkNames(n, d.Members, map[string]*syntax.Decl{})
		}
	}
}

// checkStyle checks that a name is in camel case, and begins with a capital letter only if it is that of a type.
func (c *compilation) checkStyle(n *node, d *syntax.Decl) {
	name, isType := d.Name.Text, isType(d.Kind)
	if d.Kind == syntax.UsingDecl {
		target := d.Type
		for target.Kind == syntax.ApplyExpr {
			target = target.Of
		}
		isType = target.Kind == syntax.ImportExpr || target.Text == "" || !isLower(target.Text[0])
	}
	switch {
	case d.Kind == syntax.ParamDecl:
	case strings.Contains(name, "_"):
		c.errorf(n, d.Name.Span, "names have no underscores: write %s. Generated code follows the style of its language", camelCase(name, isType))
	case isType && isLower(name[0]):
		c.errorf(n, d.Name.Span, "names of types and imports begin with a capital letter: write %s", camelCase(name, true))
	case !isType && !isLower(name[0]):
		c.errorf(n, d.Name.Span, "only names of types begin with a capital letter: write %s", camelCase(name, false))
	}
}

func isType(k syntax.Kind) bool {
	return k == syntax.StructDecl || k == syntax.EnumDecl || k == syntax.InterfaceDecl || k == builtin || k == genericParam
}

func isGroup(d *syntax.Decl) bool { return d.Kind == syntax.UnionDecl || d.Kind == syntax.GroupDecl }

func isLower(c byte) bool { return 'a' <= c && c <= 'z' }

func camelCase(name string, isType bool) string {
	if name == strings.ToUpper(name) {
		name = strings.ToLower(name)
	}
	var out strings.Builder
	for word := range strings.FieldsFuncSeq(name, func(r rune) bool { return r == '_' }) {
		initial := strings.ToUpper(word[:1])
		if out.Len() == 0 && !isType {
			initial = strings.ToLower(initial)
		}
		out.WriteString(initial + word[1:])
	}
	return out.String()
}
