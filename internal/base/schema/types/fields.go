package types

import (
	"math"
	"slices"
	"strings"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/std/capnp/schema"
)

// A Layout describes a struct or group.
type Layout struct {
	Size    capnp.ObjectSize
	Tag     Tag
	Fields  []Field // in the order of their declaration
	IsGroup bool
	IsUnion bool // a group that has nothing but its union
	IsTuple bool // the parameters or results that a method lists in parentheses
}

// A Field is a field of a struct or group.
type Field struct {
	Place
	Name     string
	Index    int // in the node, which sorts fields by their numbers
	Declared schema.Field
}

// A Place is what messages know of a field.
type Place struct {
	Type    Type
	Number  uint16 // as 3 in name @3
	Member  uint16 // the number in its union, or NoMember
	Offset  uint32 // counts values of the same size, or pointers
	Default Value
}

// NoMember is the discriminant of a field that is in no union.
const NoMember = 0xffff

// IsMember reports whether the field is in the union of its struct or group.
func (p *Place) IsMember() bool { return p.Member != NoMember }

// HasDefault reports whether the default is other than zero, null and an empty text.
func (p *Place) HasDefault() bool {
	if p.Type.Kind == Text {
		return len(p.Default.Ptr.TextBytes()) > 0
	}
	return p.Default.Bits != 0 || p.Default.Ptr.IsValid()
}

// Layout reads the struct or group with an id.
func (s *Nodes) Layout(id uint64) (l Layout, err error) {
	defer Recover(&err)
	declared := Must(s.FindKind(id, schema.Node_Which_structNode))
	n := declared.StructNode()
	if n.DiscriminantOffset() > 4*math.MaxUint16 { // beyond the largest struct
		return l, ErrDamaged
	}
	fields := Must(n.Fields())
	l = Layout{
		Size: capnp.ObjectSize{DataSize: 8 * capnp.Size(n.DataWordCount()), PointerCount: n.PointerCount()},
		Tag:  Tag(n.DiscriminantOffset()), Fields: make([]Field, Length(fields)),
		IsGroup: n.IsGroup(), IsTuple: declared.ScopeId() == 0,
	}
	l.IsUnion = l.IsGroup && len(l.Fields) > 0 && len(l.Fields) == int(n.DiscriminantCount())
	for i, f := range Each(fields, nil) {
		if int(f.CodeOrder()) >= len(l.Fields) {
			return Layout{}, ErrDamaged
		}
		l.Fields[f.CodeOrder()] = Field{s.place(f), Must(f.Name()), i, f}
	}
	return l, nil
}

func (s *Nodes) place(f schema.Field) Place {
	p := Place{Member: f.DiscriminantValue()}
	if f.Ordinal().Which() == schema.Field_ordinal_Which_explicit {
		p.Number = f.Ordinal().Explicit()
	}
	if f.Which() == schema.Field_Which_group {
		p.Type = Type{Kind: Group, Branded: Branded{ID: f.Group().TypeId()}}
		return p
	}
	p.Type, p.Offset = s.Type(Must(f.Slot().Type())), f.Slot().Offset()
	p.Default = Must(ValueOf(f.Slot().DefaultValue()))
	return p
}

// ownProperties are the names of properties that package capnweb removes from objects, because every object of JavaScript has them.
var ownProperties = strings.Fields("constructor hasOwnProperty isPrototypeOf propertyIsEnumerable toJSON toLocaleString toString valueOf")

// Property returns a field's name in JavaScript, for example toString_ for toString.
func Property(field string) string {
	if slices.Contains(ownProperties, field) {
		return field + "_"
	}
	return field
}
