package model

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// Uses returns the other packages whose types the schemas of p use, in the order of their paths.
func (r *Request) Uses(p *Package) (all []*Package) {
	for _, t := range r.typesOf(p.Files) {
		if n := r.nodes[t.ID]; n != nil && n.File.Package != p && !slices.Contains(all, n.File.Package) {
			all = append(all, n.File.Package)
		}
	}
	slices.SortFunc(all, func(a, b *Package) int { return strings.Compare(a.Path, b.Path) })
	return all
}

// typesOf yields the declarations in files with each type that they use, and each type in that.
func (r *Request) typesOf(files []*File) iter.Seq2[*Node, types.Type] {
	return func(yield func(*Node, types.Type) bool) {
		for _, f := range files {
			for _, n := range f.Nodes {
				for _, t := range r.typesIn(n) {
					if !yield(n, t) {
						return
					}
				}
			}
		}
	}
}

// typesIn returns the types that the declaration of n uses, and the types in them.
func (r *Request) typesIn(n *Node) (all []types.Type) {
	var fields []Field
	switch {
	case n.Which() == schema.Node_Which_interface:
		for _, t := range r.Supers(n.Own()) {
			all = append(all, parts(t)...)
		}
		for _, m := range r.Methods(n.Own()) {
			fields = slices.Concat(fields, m.Params.Fields, m.Results.Fields)
		}
	case n.Which() == schema.Node_Which_const:
		t, _ := r.Const(n)
		return parts(t)
	case !n.IsTuple:
		fields = r.Declared(n.Own())
	}
	for _, f := range fields {
		all = append(all, parts(f.Type)...)
	}
	return all
}

// checkCycles fails if packages import each other, which Go does not allow. Packages that do not exist yet import none.
func (r *Request) checkCycles() {
	uses := map[*Package][]*Package{}
	for _, f := range r.Files {
		if uses[f.Package] == nil && f.Package.Problem == "" {
			uses[f.Package] = r.Uses(f.Package)
		}
	}
	for _, f := range r.Files {
		for _, p := range reachable(uses, f.Package) {
			if slices.Contains(uses[p], f.Package) {
				types.Fail(fmt.Errorf("%s: the Go packages %s and %s would import each other: move their schemas into one directory", f.Name, f.Package.Path, p.Path))
			}
		}
	}
}
