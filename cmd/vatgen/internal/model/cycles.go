package model

import (
	"slices"

	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// isInside reports whether a Go struct contains the value of the field, and not a pointer.
func isInside(f Field) bool { return !f.IsMember() && !f.HasDefault() }

// isInNull reports whether reading a null struct also reads the field.
func isInNull(f Field) bool { return isInside(f) || f.Member == 0 }

// aroundGroups returns n, or the struct that the group n is a part of.
func aroundGroups(n *Node) *Node {
	for n.IsGroup {
		n = n.Parent
	}
	return n
}

// A containment is the graph of the structs and groups that lead to each other through certain fields.
type containment struct {
	r      *Request
	fields map[*Node][]Field // these fields
	rank   map[*Node]int     // A node leads only to nodes of the same or a lower rank.

	// The longest chain that begins at a node, and the number of structs in it when all are expanded. With cycles, these are estimates.
	height, size map[*Node]float64
}

// newContainment returns the graph for the fields that by accepts. It ranks the nodes by Tarjan's algorithm, which finds
// the strongly connected components in reverse topological order. The ranks spare most searches, which would take cubic time
// for a long chain of structs.
func newContainment(r *Request, by func(Field) bool) *containment {
	c := &containment{r, map[*Node][]Field{}, map[*Node]int{}, map[*Node]float64{}, map[*Node]float64{}}
	var stack []*Node
	depth := map[*Node]int{} // in stack
	var visit func(*Node) int
	visit = func(n *Node) (lowest int) {
		if c.rank[n] > 0 {
			return len(stack)
		} else if d, ok := depth[n]; ok {
			return d
		}
		lowest, depth[n], stack = len(stack), len(stack), append(stack, n)
		c.fields[n] = slices.DeleteFunc(r.Declared(n.Own()), func(f Field) bool { return !by(f) || !isStruct(f.Type) && f.Type.Kind != types.Param })
		for _, f := range c.fields[n] {
			for _, t := range parts(f.Type) {
				if isStruct(t) {
					lowest = min(lowest, visit(r.nodes[t.ID]))
					c.height[n] = max(c.height[n], c.height[r.nodes[t.ID]]+1)
					c.size[n] += c.size[r.nodes[t.ID]] + 1
				}
			}
		}
		if lowest == depth[n] {
			rank := len(c.rank) + 1
			for _, x := range stack[lowest:] {
				c.rank[x] = rank
			}
			stack = stack[:lowest]
		}
		return lowest
	}
	for _, f := range r.Files {
		for _, n := range f.Nodes {
			visit(n)
		}
	}
	return c
}

// NestingCost estimates the steps that go/types takes to look for structs that contain themselves. It expands each struct, and compares
// each part with all structs around it.
func (r *Request) NestingCost() (steps float64) {
	for n, size := range r.inside.size {
		steps += size * r.inside.height[n]
	}
	return steps
}

func isStruct(t types.Type) bool { return t.Kind == types.Struct || t.Kind == types.Group }

// mayReach reports whether the ranks allow that t, or one of its type arguments, leads to the struct around n.
func (c *containment) mayReach(t types.Type, n *Node) bool {
	return isStruct(t) && (c.rank[c.r.nodes[t.ID]] >= c.rank[aroundGroups(n)] ||
		slices.ContainsFunc(t.Brand, func(arg types.Arg) bool { return c.mayReach(arg.Type, n) }))
}

// leadsBack reports whether a field of n with the type t has to break a cycle. It does if seemsToReach says so, or if it is in a cycle in
// which seemsToReach finds no such field.
func (c *containment) leadsBack(t types.Type, n *Node) bool {
	if c.seemsToReach(t, n) {
		return true
	}
	seen := map[uint64][]types.Brand{}
	var visit func(types.Type) bool
	visit = func(t types.Type) bool {
		if !c.mayReach(t, n) || slices.ContainsFunc(seen[t.ID], t.Brand.Equal) {
			return false
		}
		seen[t.ID] = append(seen[t.ID], t.Brand)
		of := c.r.nodes[t.ID]
		return of == aroundGroups(n) || slices.ContainsFunc(c.fields[of], func(f Field) bool {
			return !f.HasDefault() && !c.r.seemsToBreak(f, of) && visit(f.Type.In(t.Brand))
		})
	}
	return visit(t)
}

// seemsToBreak reports whether seemsToReach makes a field of n optional or endless.
func (r *Request) seemsToBreak(f Field, n *Node) bool {
	return f.Type.Kind == types.Struct &&
		(isInside(f) && r.inside.seemsToReach(f.Type, n) || f.Member == 0 && r.inNull.seemsToReach(f.Type, n))
}

// seemsToReach estimates whether t is the struct around n, or leads there. It takes each type argument for a field, and looks only at
// the first use of a generic struct. Both are wrong at times, but must stay: they decide which fields are pointers in the programs of users.
func (c *containment) seemsToReach(t types.Type, n *Node) bool {
	if !c.mayReach(t, n) {
		return false
	}
	seen := map[uint64]bool{}
	var visit func(types.Type) bool
	visit = func(t types.Type) bool {
		if !isStruct(t) || seen[t.ID] {
			return false
		}
		seen[t.ID] = true
		return t.ID == aroundGroups(n).Id() || slices.ContainsFunc(t.Brand, func(arg types.Arg) bool { return visit(arg.Type) }) ||
			slices.ContainsFunc(c.fields[c.r.nodes[t.ID]], func(f Field) bool { return visit(f.Type) })
	}
	return visit(t)
}
