package dynamic

import (
	"sync"
	"sync/atomic"

	"capnproto.org/go/capnp/v3"
	jsonapi "capnproto.org/go/capnp/v3/std/capnp/compat/json"
	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// A Codec has the types of a schema, for Readers and Writers of one dialect. It reads each type when it is first needed.
type Codec struct {
	dialect *Dialect
	nodes   sync.Map // *Node by key

	mu      sync.Mutex // guards schemas, and Nodes until they are loaded. They do not change afterwards.
	schemas *types.Nodes
}

// NewCodec returns a codec for the types in schemas, which nobody else may use while other goroutines use the codec.
func NewCodec(schemas *types.Nodes, d *Dialect) *Codec {
	return &Codec{schemas: schemas, dialect: d}
}

// A key identifies a node. A damaged schema can use a node as one of another kind.
type key struct {
	id     uint64
	isEnum bool
}

// A Node is a struct, group or enum, or the parameters or results of a method.
type Node struct {
	key
	codec    *Codec
	isLoaded atomic.Bool
	names    []string // of an enum

	IsNamed  bool // in the schema: it is not a list in parentheses
	Size     capnp.ObjectSize
	Fields   []Field
	hasUnion bool
	tag      types.Tag
	union    discriminator // of the union, in JSON
}

// A Field is a field of a struct.
type Field struct {
	types.Field
	fieldOptions
	Key       string // in text
	typ       *Type  // as declared: see In
	isEndless bool   // a null struct stays null, because its default would have another one in it, without end
}

// A Type is a type with the nodes that it needs.
type Type struct {
	types.Type
	Node    *Node // of a struct, group or enum
	element *Type // of a list
}

// Struct returns the type of a struct, and reads its fields.
func (c *Codec) Struct(of types.Branded) (*Type, error) {
	t := c.typeOf(types.Type{Kind: types.Struct, Branded: of})
	return t, t.Node.load()
}

// Interface returns the name of an interface, and its methods with those that it inherits.
func (c *Codec) Interface(of types.Branded) (name string, methods []types.Method, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n, err := c.schemas.FindKind(of.ID, schema.Node_Which_interface)
	if err != nil {
		return "", nil, err
	}
	methods, err = c.schemas.Methods([]types.Branded{of})
	return types.Name(n), methods, err
}

// typeOf adds the nodes to t. They are read on first use.
func (c *Codec) typeOf(t types.Type) *Type {
	x := &Type{Type: t}
	switch t.Kind {
	case types.List:
		x.element = c.typeOf(*t.Elem)
	case types.Enum, types.Struct, types.Group:
		of := key{t.ID, t.Kind == types.Enum}
		n, found := c.nodes.Load(of)
		if !found {
			n, _ = c.nodes.LoadOrStore(of, &Node{key: of, codec: c})
		}
		x.Node = n.(*Node)
	}
	return x
}

// load reads n from the schema, once. Only the functions that it calls use types.Must: all others return errors.
func (n *Node) load() (err error) {
	if n.isLoaded.Load() {
		return nil
	}
	n.codec.mu.Lock()
	defer n.codec.mu.Unlock()
	if n.isLoaded.Load() {
		return nil
	}
	defer types.Recover(&err)
	if n.isEnum {
		n.readEnum()
	} else {
		n.readStruct()
	}
	n.isLoaded.Store(true)
	return nil
}

func (n *Node) readEnum() {
	declared := types.Must(n.codec.schemas.FindKind(n.id, schema.Node_Which_enum))
	n.names = nil
	for _, e := range types.Each(declared.Enum().Enumerants()) {
		name := types.Must(e.Name())
		if n.codec.dialect.hasNotes {
			name = types.Must(types.Note(e, jsonapi.Name, name))
		}
		n.names = append(n.names, name)
	}
}

func (n *Node) readStruct() {
	c := n.codec
	l := types.Must(c.schemas.Layout(n.id))
	n.IsNamed, n.Size, n.tag = !l.IsTuple, l.Size, l.Tag
	fields := make([]Field, len(l.Fields))
	for i, f := range l.Fields {
		fields[i] = Field{Field: f, typ: c.typeOf(f.Type)}
		n.hasUnion = n.hasUnion || f.IsMember()
	}
	n.Fields = c.dialect.adapt(n, fields)
}

// In returns the type of f in a struct, whose type parameters can be bound.
func (f *Field) In(parent *Type) *Type {
	if len(parent.Brand) == 0 || f.Type.Kind < types.List && f.Type.Kind != types.Group {
		return f.typ
	}
	return parent.Node.codec.typeOf(f.Type.In(parent.Brand))
}
