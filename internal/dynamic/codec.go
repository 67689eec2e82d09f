package dynamic

import (
	"fmt"
	"sync"
	"sync/atomic"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/internal/types"
)

// A Codec has the types of a schema, for Readers and Writers of one dialect. It reads each type when it is first needed.
type Codec struct {
	dialect *Dialect

	mu      sync.Mutex // guards what follows. A Node does not change once it is loaded, so it is used without the mutex.
	schemas *types.Nodes
	nodes   map[key]*Node
}

// NewCodec returns a codec for the types in schemas, which nobody else may use while other goroutines use the codec.
func NewCodec(schemas *types.Nodes, d *Dialect) *Codec {
	return &Codec{schemas: schemas, dialect: d, nodes: map[key]*Node{}}
}

// A key identifies a node. A damaged schema can use a node as one of another kind.
type key struct {
	id   uint64
	kind schema.Node_Which
}

// A Node is a struct, group or enum, or the parameters or results of a method.
type Node struct {
	key
	codec    *Codec
	isLoaded atomic.Bool
	names    []string // of an enum

	IsNamed   bool // in the schema: it is not a list in parentheses
	Size      capnp.ObjectSize
	Fields    []Field
	tagOffset uint32        // the place of the number that tells which member of the union is set
	union     discriminator // of the union, in JSON
}

// A Field is a field of a struct.
type Field struct {
	Type
	fieldOptions
	Name   string // in the schema
	Key    string // in text
	Member uint16 // the number in its union, or NoMember
	Offset uint32 // as in the schema

	declared    schema.Field
	defaultBits uint64    // of a value that is no pointer. A message has the value XOR these.
	defaultPtr  capnp.Ptr // of a pointer
	isEndless   bool      // a null struct stays null, because its default would have another one in it, without end
}

// NoMember is the number of a field that is in no union.
const NoMember = types.NoMember

func (f *Field) isMember() bool { return f.Member != NoMember }

// A Type is the type of a value.
type Type struct {
	Kind    schema.Type_Which
	IsCap   bool          // an interface, or Capability
	IsAny   bool          // AnyPointer, or an unbound type parameter
	isGroup bool          // Kind is structType
	size    uint32        // of a number, boolean or enum, in bits
	Of      types.Branded // the declaration of a struct, group or interface
	Node    *Node         // of a struct, group or enum
	element *Type         // of a list
}

// IsGroup reports whether f is a group, whose fields are in the same struct.
func (t *Type) IsGroup() bool { return t.isGroup }

func (t *Type) isPointer() bool {
	return t.Kind >= schema.Type_Which_text && t.Kind <= schema.Type_Which_anyPointer && t.Kind != schema.Type_Which_enum && !t.isGroup
}

// Struct returns the type of a struct, and reads its fields.
func (c *Codec) Struct(of types.Branded) (*Type, error) {
	c.mu.Lock()
	t := &Type{Kind: schema.Type_Which_structType, Of: of, Node: c.node(of.ID, schema.Node_Which_structNode)}
	c.mu.Unlock()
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

// node returns a node that is read on first use. The caller must hold the mutex.
func (c *Codec) node(id uint64, kind schema.Node_Which) *Node {
	of := key{id, kind}
	if c.nodes[of] == nil {
		c.nodes[of] = &Node{codec: c, key: of}
	}
	return c.nodes[of]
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
	if declared := types.Must(n.codec.schemas.FindKind(n.id, n.kind)); n.kind == schema.Node_Which_enum {
		n.readEnum(declared.Enum())
	} else {
		n.readStruct(declared)
	}
	n.isLoaded.Store(true)
	return nil
}

func (n *Node) readEnum(declared schema.Node_enum) {
	n.names = nil
	for _, e := range types.Each(declared.Enumerants()) {
		name := types.Must(e.Name())
		if n.codec.dialect.hasNotes {
			name = jsonName(e, name)
		}
		n.names = append(n.names, name)
	}
}

func (n *Node) readStruct(declared schema.Node) {
	all := types.Must(types.Fields(declared))
	s := declared.StructNode()
	n.IsNamed = declared.ScopeId() != 0
	n.Size = capnp.ObjectSize{DataSize: capnp.Size(s.DataWordCount()) * 8, PointerCount: s.PointerCount()}
	n.tagOffset = s.DiscriminantOffset()
	d := n.codec.dialect
	if d.hasNotes && !n.union.isSet {
		n.union = discriminatorOf(declared, "")
	}
	fields := make([]Field, len(all))
	for i, x := range all {
		var err error
		if fields[i], err = n.field(declared, x); err != nil {
			types.Fail(fmt.Errorf("%s: %w", x.Name, err))
		}
	}
	n.Fields = d.arrange(fields)
}

// field reads a field of n. parent is the node in the schema.
func (n *Node) field(parent schema.Node, declared types.Field) (f Field, err error) {
	defer types.Recover(&err)
	f = Field{declared: declared.Field, Name: declared.Name, Key: declared.Name, Member: declared.DiscriminantValue()}
	if declared.Which() == schema.Field_Which_group {
		id := declared.Group().TypeId()
		f.Type = Type{Kind: schema.Type_Which_structType, isGroup: true, Of: types.Branded{ID: id}, Node: n.codec.node(id, schema.Node_Which_structNode)}
	} else {
		slot := declared.Slot()
		f.Type = types.Must(n.codec.typeOf(types.Must(types.Brand(nil).Field(slot))))
		f.Offset = slot.Offset()
		if value := types.Must(slot.DefaultValue()); !f.isPointer() {
			f.defaultBits = types.Bits(value)
		} else if slot.HadExplicitDefault() {
			f.defaultPtr = types.Must(types.Pointer(value, nil))
		}
	}
	n.codec.dialect.adapt(&f, n, parent)
	return f, nil
}

// typeOf reads a type. The caller must hold the mutex.
func (c *Codec) typeOf(t types.Type) (x Type, err error) {
	x = Type{Kind: t.Which(), IsCap: t.IsCapability(), IsAny: t.IsAny(), size: types.Sizes[t.Which()]}
	if x.Of, err = t.Named(); err != nil {
		return x, err
	}
	switch x.Kind {
	case schema.Type_Which_list:
		element, err := t.Element()
		if err != nil {
			return x, err
		}
		of, err := c.typeOf(element)
		x.element = &of
		return x, err
	case schema.Type_Which_enum:
		x.Node = c.node(x.Of.ID, schema.Node_Which_enum)
	case schema.Type_Which_structType:
		x.Node = c.node(x.Of.ID, schema.Node_Which_structNode)
	}
	return x, err
}

// In returns the type of f in a struct, whose type parameters can be bound.
func (f *Field) In(parent *Type) (*Type, error) {
	if len(parent.Of.Brand) == 0 || f.Kind < schema.Type_Which_list || f.Kind == schema.Type_Which_enum {
		return &f.Type, nil
	}
	return f.bound(parent)
}

func (f *Field) bound(parent *Type) (*Type, error) {
	t := f.Type
	if f.isGroup {
		t.Of.Brand = parent.Of.Brand
		return &t, nil
	}
	of, err := parent.Of.Brand.Field(f.declared.Slot())
	if err != nil {
		return nil, err
	}
	c := parent.Node.codec
	c.mu.Lock()
	defer c.mu.Unlock()
	t, err = c.typeOf(of)
	return &t, err
}

// flatIn is like In, for a field that is flattened. In a damaged schema, it may be no struct.
func (f *Field) flatIn(parent *Type) (*Type, error) {
	t, err := f.In(parent)
	if err == nil && t.Kind != schema.Type_Which_structType {
		err = types.ErrDamaged
	}
	return t, err
}
