package types

import "capnproto.org/go/capnp/v3/std/capnp/schema"

// Annotated is a part of the schema that can have annotations.
type Annotated interface {
	Annotations() (schema.Annotation_List, error)
}

// Note returns the text of an annotation on x, or otherwise if x has none with this id.
func Note(x Annotated, id uint64, otherwise string) (string, error) {
	all, err := x.Annotations()
	for _, a := range Each(all, nil) {
		if a.Id() == id {
			v, err := ValueOf(a.Value())
			return v.Ptr.Text(), err
		}
	}
	return otherwise, err
}

// Argument returns a text in the struct that is the value of an annotation.
func Argument(of schema.Annotation, i uint16) (string, error) {
	v, err := ValueOf(of.Value())
	if err != nil {
		return "", err
	}
	text, err := v.Ptr.Struct().Ptr(i)
	return text.Text(), err
}
