package model

import (
	"slices"

	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// MethodParameter is the type of a type parameter of a method. Methods in Go have none.
var MethodParameter = types.Type{Kind: types.Any, Name: "a type parameter"}

// inGo returns the type t as Go has it in the code of n. All its parts have names: those of type parameters are their names in Go. Each
// brand has an argument for each type parameter, in their order.
func (r *Request) inGo(n *Node, t types.Type) types.Type {
	switch t.Kind {
	case types.List:
		t.Elem = new(r.inGo(n, *t.Elem))
	case types.Param:
		if t.Param.Scope == 0 {
			return MethodParameter
		}
		return n.Params.Arg(t.Param)
	case types.Enum:
		t.Name = r.used(t.ID).Title
	case types.Group:
		t.Name, t.Brand = r.nodes[t.ID].Title, n.Params
	case types.Struct, types.Interface:
		of, given := r.used(t.ID), t.Brand
		t.Name, t.Brand = of.Title, slices.Clone(of.Params)
		for i, p := range of.Params {
			arg := r.inGo(n, given.Arg(p.Parameter))
			if r.growsForever(n, arg, place{of, p.Parameter}) {
				arg = types.AnyPointer
			}
			t.Brand[i].Type = arg
		}
	}
	return t
}

// Own returns the type of a struct or interface in its own code, where each type parameter stands for itself.
func (n *Node) Own() types.Type {
	t := types.Type{Kind: types.Struct, Name: n.Title, Branded: types.Branded{ID: n.Id(), Brand: n.Params}}
	if n.Which() == schema.Node_Which_interface {
		t.Kind = types.Interface
	}
	return t
}

// Const returns the type and the value of a constant.
func (r *Request) Const(n *Node) (types.Type, types.Value) {
	return r.inGo(n, r.schemas.Type(types.Must(n.Const().Type()))), types.Must(types.ValueOf(n.Const().Value()))
}

// parts returns t, and the types of its elements and type arguments.
func parts(t types.Type) []types.Type {
	all := []types.Type{t}
	if t.Elem != nil {
		all = append(all, parts(*t.Elem)...)
	}
	for _, arg := range t.Brand {
		all = append(all, parts(arg.Type)...)
	}
	return all
}

// A place is a type parameter in the Go type of a node.
type place struct {
	node *Node
	types.Parameter
}

// parametersIn returns the type parameters that t contains in the code of n.
func parametersIn(n *Node, t types.Type) (all []place) {
	if n.IsTuple {
		n = n.Parent
	}
	for _, x := range parts(t) {
		if x.Kind == types.Param {
			all = append(all, place{n, x.Param})
		}
	}
	return all
}

// findFlows returns, for each type parameter, the places of the arguments that contain it.
func (r *Request) findFlows() map[place][]place {
	flows := map[place][]place{}
	for n, t := range r.typesOf(r.Files) {
		for _, arg := range t.Brand {
			for _, p := range parametersIn(n, arg.Type) {
				flows[p] = append(flows[p], place{r.nodes[t.ID], arg.Parameter})
			}
		}
	}
	return flows
}

// growsForever reports whether arg, which the code of n has as the argument at a place, contains a type parameter that depends on that
// argument, as in struct Tree(T) { pairs @0 :Tree(Pair(T)); }. Go does not allow such endless types, so AnyPointer replaces arg.
func (r *Request) growsForever(n *Node, arg types.Type, at place) bool {
	return arg.Kind != types.Param && slices.ContainsFunc(parametersIn(n, arg), func(p place) bool {
		return slices.Contains(reachable(r.flows, at), p)
	})
}

// reachable returns start, and all that the edges of a graph lead to from there.
func reachable[T comparable](edges map[T][]T, start T) []T {
	all, seen := []T{start}, map[T]bool{start: true}
	for i := 0; i < len(all); i++ {
		for _, next := range edges[all[i]] {
			if !seen[next] {
				all, seen[next] = append(all, next), true
			}
		}
	}
	return all
}
