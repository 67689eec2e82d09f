package model

import (
	"cmp"
	"fmt"
	"math"
	"path"
	"slices"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// Annotations of go.capnp.
const (
	PackageAnnotation = 0xbea97f1023792be0
	ImportAnnotation  = 0xe130b601260e44b5
	nameAnnotation    = 0xc2b96012172f8df1
	docAnnotation     = 0xc58ad6bd519f935e
	tagAnnotation     = 0xa574b41924caefc7
)

// A Package is a Go package with the code for some schemas.
type Package struct {
	Path    string // the import path
	Name    string
	Files   []*File
	Problem string // why there is no such package, or ""

	// IsDocumented is true if a file that vatgen did not write has the package comment.
	IsDocumented bool
	Declared     Names // at the top level of the files that vatgen did not write

	// Existing has the types that the generated code declares, by the IDs of the schema files whose code is not written again.
	Existing map[uint64]Names

	names Names
}

// A File is a schema file.
type File struct {
	ID      uint64
	Name    string // such as greeting.capnp
	Doc     string
	Package *Package
	Nodes   []*Node // types, constants and annotations; nested ones follow the type around them
	IsStale bool    // its code in Package.Existing lacks a type
}

// DropDocs removes all comments, because the schemas of others have their own license.
func (f *File) DropDocs() {
	f.Doc = ""
	for _, n := range f.Nodes {
		n.Doc, n.docs = "", nil
	}
}

// A Node is a type, group or constant of a schema.
type Node struct {
	schema.Node
	types.Layout             // of a struct or group
	Enumerants   []Enumerant // of an enum, in the order of their numbers

	File   *File
	Parent *Node  // the type around it, or nil
	Name   string // in Go
	Title  string // in the schema, such as Place or Outer.Inner
	Doc    string
	Params types.Brand // the type parameters, including those of the types around this one. Each stands for itself.

	docs []string // the comments of the members, in the order of the schema
}

// An Enumerant is a value of an enum.
type Enumerant struct {
	Name   string // in Go, where it follows the name of the enum
	Schema string // in the schema
	Text   string // in its annotation $Go.tag, or else in the schema
}

// A Request has the nodes of some schemas, and of all their imports.
type Request struct {
	Files   []*File // files with types or constants
	nodes   map[uint64]*Node
	schemas types.Nodes
	flows   map[place][]place // see findFlows

	inside, inNull *containment
}

// Node returns the node with an id, or nil.
func (r *Request) Node(id uint64) *Node { return r.nodes[id] }

// used returns the type with an id. The request for an older version of a package can lack an imported one, which becomes an empty
// struct.
func (r *Request) used(id uint64) *Node {
	if r.nodes[id] == nil {
		_, seg := capnp.NewSingleSegmentMessage(nil)
		n := types.Must(schema.NewNode(seg))
		n.SetId(id)
		n.SetStructNode()
		r.nodes[id] = &Node{Node: n, Title: fmt.Sprintf("the type @%#x", id), File: &File{Package: &Package{Problem: "the type is gone"}}}
	}
	return r.nodes[id]
}

// Read reads a CodeGeneratorRequest. packageOf returns the package for a file, which several files may share.
func Read(req schema.CodeGeneratorRequest, packageOf func(file schema.Node) (*Package, error)) (r *Request, err error) {
	defer types.Recover(&err)
	req.Message().ResetReadLimit(math.MaxUint64)
	r = &Request{nodes: map[uint64]*Node{}, schemas: types.Nodes{IsTrusted: true}}
	types.Must(r.schemas.Add(types.Must(req.Message().Marshal())))
	for n := range r.schemas.All() {
		r.nodes[n.Id()] = &Node{Node: n}
		if n.Which() == schema.Node_Which_structNode {
			r.nodes[n.Id()].Layout = types.Must(r.schemas.Layout(n.Id()))
		}
	}
	nodes, infos := types.Must(req.Nodes()), types.Must(req.SourceInfo()) // They can be too long for types.Each.
	for i := range infos.Len() {
		info := infos.At(i)
		if n := r.nodes[info.Id()]; n != nil {
			n.Doc = cmp.Or(types.Must(info.DocComment()), Annotation(n, docAnnotation))
			for _, m := range types.Each(info.Members()) {
				n.docs = append(n.docs, types.Must(m.DocComment()))
			}
		}
	}
	for i := range nodes.Len() {
		n := nodes.At(i)
		if n.Which() != schema.Node_Which_file {
			continue
		}
		f := &File{ID: n.Id(), Name: path.Base(types.Must(n.DisplayName())), Doc: r.nodes[n.Id()].Doc, Package: types.Must(packageOf(n))}
		r.addNested(f, r.nodes[n.Id()])
		if slices.ContainsFunc(f.Nodes, func(n *Node) bool { return n.Which() != schema.Node_Which_annotation }) {
			r.Files = append(r.Files, f)
			f.Package.Files = append(f.Package.Files, f)
		}
	}
	r.nameAll()
	r.flows = r.findFlows()
	r.inside, r.inNull = newContainment(r, isInside), newContainment(r, isInNull)
	r.checkCycles()
	return r, nil
}

// addNested adds the nodes that are declared in n to f, and the values of an enum to n.
func (r *Request) addNested(f *File, n *Node) {
	n.File = f
	add := func(id uint64, title string, parent *Node) {
		x := r.nodes[id]
		if x == nil || x.File != nil { // x may have been added before: methods can share a struct.
			return
		}
		x.Parent, x.Title, x.Params = parent, title, r.schemas.Parameters(x.Node)
		if parent != nil {
			x.Title = parent.Title + "." + title
		}
		if x.IsTuple { // It has the type parameters of its method.
			for i := range x.Params {
				x.Params[i].Type = MethodParameter
			}
			x.Params = slices.Concat(parent.Params, x.Params)
		}
		f.Nodes = append(f.Nodes, x)
		r.addNested(f, x)
	}
	parent := n
	if n.Which() == schema.Node_Which_file {
		parent = nil
	}
	for _, x := range types.Each(n.NestedNodes()) {
		add(x.Id(), types.Must(x.Name()), parent)
	}
	switch n.Which() {
	case schema.Node_Which_structNode:
		for _, field := range types.Each(n.StructNode().Fields()) {
			if field.Which() == schema.Field_Which_group {
				add(field.Group().TypeId(), types.Must(field.Name()), n)
			}
		}
	case schema.Node_Which_enum:
		taken := Names{} // Go has the same name for fooId and fooID.
		for _, e := range types.Each(n.Enum().Enumerants()) {
			name := types.Must(e.Name())
			n.Enumerants = append(n.Enumerants, Enumerant{taken.Claim(Exported(nameOf(e))), name, cmp.Or(Annotation(e, tagAnnotation), name)})
		}
	case schema.Node_Which_interface:
		for _, m := range types.Each(n.Interface().Methods()) {
			for _, id := range []uint64{m.ParamStructType(), m.ResultStructType()} {
				if x := r.nodes[id]; x != nil && x.IsTuple {
					add(id, types.Must(m.Name()), n)
				}
			}
		}
	}
}

// DocOf returns the comment of a member, or "".
func (n *Node) DocOf(member int) string {
	if member < len(n.docs) {
		return n.docs[member]
	}
	return ""
}

// Annotation returns the text of an annotation, or "".
func Annotation(x types.Annotated, id uint64) string {
	text, _ := types.Note(x, id, "")
	return text
}
