package types

import (
	"errors"
	"math"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/std/capnp/schema"
)

// A Field is a field of a struct or group.
type Field struct {
	schema.Field
	Name string
}

// Fields returns the fields of a struct or group in the order of their declaration.
func Fields(n schema.Node) ([]Field, error) {
	list, err := n.StructNode().Fields()
	if err != nil {
		return nil, err
	}
	if n.StructNode().DiscriminantOffset() > 4*math.MaxUint16 { // beyond the largest struct
		return nil, ErrDamaged
	}
	all := make([]Field, Length(list))
	for i := range all {
		f := list.At(i)
		name, err := f.Name()
		if err != nil || int(f.CodeOrder()) >= len(all) {
			return nil, errors.Join(err, ErrDamaged)
		}
		all[f.CodeOrder()] = Field{f, name}
	}
	return all, nil
}

// Length returns the length of a list in a schema. All lists except the nodes are indexed by 16-bit
// numbers. A damaged list whose elements have no size can claim any length, even a negative one.
func Length(list interface{ Len() int }) int { return max(0, min(list.Len(), math.MaxUint16+1)) }

// Pointer returns the pointer in a value. In a damaged schema, the value can have another type, for which the methods of
// schema.Value panic.
func Pointer(v schema.Value, err error) (capnp.Ptr, error) {
	if err != nil {
		return capnp.Ptr{}, err
	}
	return capnp.Struct(v).Ptr(0) // All pointers share this place in the union.
}

// Annotated is a part of the schema that can have annotations.
type Annotated interface {
	Annotations() (schema.Annotation_List, error)
}

// Note returns the text of an annotation on x, if x has the annotation.
func Note(x Annotated, id uint64) (text string, found bool, err error) {
	all, err := x.Annotations()
	for i := range Length(all) {
		if all.At(i).Id() == id {
			p, err := Pointer(all.At(i).Value())
			return p.Text(), true, err
		}
	}
	return "", false, err
}

// Argument returns a text in the struct that is the value of an annotation.
func Argument(of schema.Annotation, i uint16) (string, error) {
	p, err := Pointer(of.Value())
	if err != nil {
		return "", err
	}
	text, err := p.Struct().Ptr(i)
	return text.Text(), err
}

// NoMember is the discriminant of a field that is in no union.
const NoMember = 0xffff

// IsInUnion reports whether the field is a member of the union of its struct or group.
func (f Field) IsInUnion() bool { return f.DiscriminantValue() != NoMember }

// IsUnion reports whether all fields of a group are in its union, so that the group is just the union.
func IsUnion(n schema.Node) bool {
	all, err := n.StructNode().Fields()
	return err == nil && n.StructNode().IsGroup() && n.StructNode().DiscriminantCount() == uint16(min(all.Len(), NoMember)) && all.Len() > 0
}
