package web

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// use returns the declaration n with the type arguments of a Go type. Only the name of the type tells them, as in
// Store[string,example.com/shop.Order].
func (s *schemaSet) use(n schema.Node, goName string) (of types.Branded, err error) {
	defer types.Recover(&err)
	params, args := s.nodes.Parameters(n), typeArgs(goName)
	of = types.Branded{ID: n.Id(), Brand: params[:min(len(params), len(args))]}
	for i := range of.Brand {
		if of.Brand[i].Type, err = s.typeOf(args[i]); err != nil {
			return of, fmt.Errorf("%s: %w", goName, err)
		}
	}
	return of, nil
}

// typeArgs returns the type arguments in the name of a Go type.
func typeArgs(goName string) (all []string) {
	_, list, isGeneric := strings.Cut(strings.TrimPrefix(goName, "[]"), "[")
	if !isGeneric {
		return nil
	}
	begin, depth := 0, 0
	for i, c := range list {
		switch {
		case c == '[':
			depth++
		case c == ']' && depth > 0:
			depth--
		case depth == 0 && (c == ',' || c == ']'):
			all = append(all, list[begin:i])
			begin = i + 1
		}
	}
	return all
}

const refs = "github.com/vatwork/vatwork/vat/ref."

// builtIn has the names in the schema language for Go types that need no schema. Numbers and booleans differ only in case.
var builtIn = map[string]string{"string": "Text", "[]uint8": "Data", refs + "Any": "AnyPointer", refs + "Ref": "Capability"}

// typeOf returns the type of the schema for a Go type.
func (s *schemaSet) typeOf(goName string) (t types.Type, err error) {
	for _, t := range slices.Concat(types.Basic[:], types.Pointers[:]) {
		if strings.EqualFold(t.Name, cmp.Or(builtIn[goName], goName)) {
			return t, nil
		}
	}
	if element, isList := strings.CutPrefix(goName, "[]"); isList {
		of, err := s.typeOf(element)
		t = types.Basic[schema.Type_Which_list]
		t.Elem = &of
		return t, err
	}
	n, err := s.find(goName, s.nodes.All())
	switch {
	case err != nil:
		return t, err
	case !n.IsValid():
		path, _, _ := strings.Cut(goName, "[")
		return t, fmt.Errorf("the schema has no type %s: give a function that also calls RegisterSchema of its package", path)
	case n.Which() == schema.Node_Which_enum:
		t = types.Basic[schema.Type_Which_enum]
	case n.Which() == schema.Node_Which_structNode:
		t.Kind = types.Struct
	default:
		t.Kind = types.Interface
	}
	t.Branded, err = s.use(n, goName)
	return t, err
}
