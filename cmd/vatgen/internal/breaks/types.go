package breaks

import (
	"github.com/vatwork/vatwork/cmd/vatgen/internal/model"
	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// same reports whether both types are the same in messages. A type parameter is the same as the type that it replaced, if all users of the
// generic type bind the parameter to that type.
func (c *comparison) same(older, newer types.Type) bool {
	if newer.Kind == types.Param {
		key := newer.Param
		if older.Kind == types.Param {
			return key == c.today(older.Param)
		}
		replaced, known := c.replaced[key]
		if !known {
			c.replaced[key] = older
			return older.IsPointer()
		}
		return replaced.String() == older.String()
	}
	if newer.Name == model.MethodParameter.Name && older.IsPointer() {
		return true
	}
	if older.Kind != newer.Kind {
		return false
	}
	switch older.Kind {
	case types.List:
		return c.same(*older.Elem, *newer.Elem)
	case types.Enum, types.Struct, types.Interface:
		return c.idOf(older.ID) == newer.ID && c.sameArgs(older, newer)
	}
	return older.Name == newer.Name
}

// idOf returns the id that a type of the older version has in the newer one.
func (c *comparison) idOf(id uint64) uint64 {
	if today, ok := c.ids[id]; ok {
		return today
	}
	return id
}

// today is like idOf, for a type parameter.
func (c *comparison) today(p types.Parameter) types.Parameter {
	return types.Parameter{Scope: c.idOf(p.Scope), Index: p.Index}
}

// sameArgs compares the type arguments of a type. The argument of a new type parameter is compared with the type that the parameter replaced, if
// any.
func (c *comparison) sameArgs(older, newer types.Type) bool {
	args := map[types.Parameter]types.Type{}
	for _, p := range older.Brand {
		args[c.today(p.Parameter)] = p.Type
	}
	for _, p := range newer.Brand {
		was, known := args[p.Parameter]
		if !known {
			was, known = c.replaced[p.Parameter]
		}
		if known && !c.same(was, p.Type) {
			return false
		}
	}
	return true
}

// isUpgrade reports whether the elements of a list have become structs whose first field is the old element. Old and new programs can then read
// each other's messages, but an old one has no room for the other fields.
func (c *comparison) isUpgrade(p pair, older, newer types.Type) bool {
	if older.Kind != types.List || newer.Kind != types.List || newer.Elem.Kind != types.Struct {
		return false
	}
	switch older.Elem.Kind {
	case types.Void, types.Int, types.Uint, types.Float, types.Text, types.Data, types.List:
	default:
		return false
	}
	for _, s := range slotsOf(p.is, *newer.Elem) {
		if s.Number == 0 {
			return c.same(*older.Elem, s.Type) && isEmpty(s)
		}
	}
	return false
}
