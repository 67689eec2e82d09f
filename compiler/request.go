package compiler

import (
	"maps"
	"math"
	"slices"
	"strings"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/internal/base/schema/syntax"
	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// Version 2 of schema.capnp has added source positions, for which go-capnp has no accessors. These are the sizes of its structs.
var (
	nodeSize       = capnp.ObjectSize{DataSize: 48, PointerCount: 6}
	sourceInfoSize = capnp.ObjectSize{DataSize: 16, PointerCount: 2}
	memberInfoSize = capnp.ObjectSize{DataSize: 8, PointerCount: 1}
	fileSize       = capnp.ObjectSize{DataSize: 8, PointerCount: 3}
	identifierSize = capnp.ObjectSize{DataSize: 24}
)

// setSpan writes the fields startByte and endByte, which begin at an offset.
func setSpan(s capnp.Struct, offset capnp.DataOffset, at syntax.Span) {
	s.SetUint32(offset, uint32(at.Start))
	s.SetUint32(offset+4, uint32(at.End))
}

// A writer writes a request. Its methods fail by types.Fail.
type writer struct {
	*compilation
	seg     *capnp.Segment
	current *node
}

func (c *compilation) writeRequest(requested []*file) schema.CodeGeneratorRequest {
	var nodes []*node
	seen := map[uint64]bool{}
	for _, n := range c.needed {
		if seen[n.id] { // There are two copies of a standard file.
			continue
		}
		seen[n.id], nodes = true, append(nodes, n)
		if n.Kind == syntax.StructDecl {
			nodes = append(nodes, n.unnamed...)
		}
	}
	msg, seg := capnp.NewSingleSegmentMessage(nil)
	msg.ResetReadLimit(math.MaxUint64)
	w := &writer{compilation: c, seg: seg}
	req := types.Must(schema.NewRootCodeGeneratorRequest(seg))
	types.Must(req.NewCapnpVersion()).SetMajor(2)
	list, infos, files := w.structs(nodeSize, len(nodes)), w.structs(sourceInfoSize, len(nodes)), w.structs(fileSize, len(requested))
	types.Fail(req.SetNodes(schema.Node_List(list)))
	types.Fail(req.SetSourceInfo(schema.Node_SourceInfo_List(infos)))
	types.Fail(req.SetRequestedFiles(schema.CodeGeneratorRequest_RequestedFile_List(files)))
	for i, n := range nodes {
		w.current = n
		w.node(schema.Node(list.Struct(i)), n)
		w.sourceInfo(schema.Node_SourceInfo(infos.Struct(i)), n)
		w.checkSize()
	}
	for i, f := range requested {
		w.file(schema.CodeGeneratorRequest_RequestedFile(files.Struct(i)), f)
	}
	return req
}

func (w *writer) checkSize() {
	w.limit(w.current, w.current.Name.Span, len(w.seg.Data()), maxRequest, "with this, the compiled schemas have more than %d bytes: make them smaller")
}

func (w *writer) structs(size capnp.ObjectSize, length int) capnp.List {
	return types.Must(capnp.NewCompositeList(w.seg, size, int32(length)))
}

// each creates a list, and writes an element for each of all.
func each[S ~capnp.StructKind, T any](create func(int32) (capnp.StructList[S], error), all []T, write func(S, T)) {
	list := types.Must(create(int32(len(all))))
	for i, x := range all {
		write(list.At(i), x)
	}
}

func (w *writer) file(out schema.CodeGeneratorRequest_RequestedFile, f *file) {
	out.SetId(f.root.id)
	types.Fail(out.SetFilename(f.name))
	imports := map[string]bool{}
	addImports(imports, f.Root)
	each(out.NewImports, slices.Sorted(maps.Keys(imports)), func(out schema.CodeGeneratorRequest_RequestedFile_Import, name string) {
		out.SetId(types.Must(w.load(types.Must(w.beside(f, name)))).root.id)
		types.Fail(out.SetName(name))
	})
	info, uses := types.Must(capnp.NewStruct(w.seg, capnp.ObjectSize{PointerCount: 1})), w.structs(identifierSize, len(f.uses))
	for i, u := range f.uses {
		setSpan(uses.Struct(i), 0, u.Span)
		uses.Struct(i).SetUint64(8, u.id)
	}
	types.Fail(info.SetPtr(0, uses.ToPtr()))
	types.Fail(capnp.Struct(out).SetPtr(2, info.ToPtr()))
}

// addImports adds the imports that generated code may need. Values need none: the request has them in full.
func addImports(to map[string]bool, d *syntax.Decl) {
	var add func(...*syntax.Expr)
	add = func(all ...*syntax.Expr) {
		for _, x := range all {
			if x != nil && x.Kind == syntax.ImportExpr {
				to[x.Text] = true
			} else if x != nil {
				add(x.Of)
				add(x.Items...)
			}
		}
	}
	if add(d.Extends...); d.Kind != syntax.AnnotationDecl {
		add(d.Type)
	}
	for _, a := range d.Annotations {
		add(a.Name)
	}
	for _, m := range d.Members {
		addImports(to, m)
	}
	switch d.Kind {
	case syntax.StreamDecl:
		to[streamFile] = true
	case syntax.MethodDecl:
		addImports(to, d.Params)
		addImports(to, d.Results)
	}
}

func (w *writer) sourceInfo(out schema.Node_SourceInfo, n *node) {
	out.SetId(n.id)
	setSpan(capnp.Struct(out), 8, n.Span)
	types.Fail(out.SetDocComment(n.Doc))
	if len(n.members) == 0 && n.Kind != syntax.EnumDecl && n.Kind != syntax.InterfaceDecl {
		return
	}
	members := w.structs(memberInfoSize, len(n.members))
	types.Fail(out.SetMembers(schema.Node_SourceInfo_Member_List(members)))
	for i, m := range n.members {
		setSpan(members.Struct(i), 0, m.Span)
		types.Fail(members.Struct(i).SetText(0, m.Doc))
	}
}

func (n *node) displayName() string {
	var parts []string
	for ; n.parent != nil; n = n.parent {
		parts = append(parts, n.Name.Text, ".")
	}
	if len(parts) > 0 {
		parts[len(parts)-1] = ":"
	}
	slices.Reverse(parts)
	return n.file.name + strings.Join(parts, "")
}

func (w *writer) node(out schema.Node, n *node) {
	name := n.displayName()
	out.SetId(n.id)
	types.Fail(out.SetDisplayName(name))
	out.SetDisplayNamePrefixLength(uint32(strings.LastIndexAny(name, ".:") + 1))
	out.SetIsGeneric(n.self != nil)
	setSpan(capnp.Struct(out), 40, n.Span)
	if n.parent != nil && n.Kind != syntax.ParamsDecl {
		out.SetScopeId(n.parent.id)
	}
	if len(n.Generics) > 0 {
		each(out.NewParameters, n.Generics, writeParameter)
	}
	if n.Kind != syntax.ParamsDecl && !isGroup(n.Decl) {
		each(out.NewNestedNodes, n.nested, func(out schema.Node_NestedNode, child *node) {
			out.SetId(child.id)
			types.Fail(out.SetName(child.Name.Text))
		})
	}
	w.annotations(out.NewAnnotations, n.annotations)
	switch n.Kind {
	case syntax.FileDecl:
	case syntax.ConstDecl:
		out.SetConst()
		w.typ(types.Must(out.Const().NewType()), n.typ)
		w.value(types.Must(out.Const().NewValue()), n.typ, n.value)
	case syntax.AnnotationDecl:
		out.SetAnnotation()
		w.typ(types.Must(out.Annotation().NewType()), n.typ)
		for i, target := range syntax.Targets {
			const targetsFile = 112 // The others follow it.
			capnp.Struct(out).SetBit(capnp.BitOffset(targetsFile+i), slices.Contains(n.Targets, target))
		}
	case syntax.EnumDecl:
		out.SetEnum()
		each(out.Enum().NewEnumerants, n.members, func(out schema.Enumerant, m *member) { w.member(out, m) })
	case syntax.InterfaceDecl:
		out.SetInterface()
		each(out.Interface().NewMethods, n.members, w.method)
		each(out.Interface().NewSuperclasses, n.extends, func(out schema.Superclass, r ref) {
			out.SetId(r.node.id)
			w.brand(out.NewBrand, r.brand)
		})
	default:
		out.SetStructNode()
		w.structNode(out.StructNode(), n)
	}
}

func writeParameter(out schema.Node_Parameter, name syntax.Name) { types.Fail(out.SetName(name.Text)) }

// member writes what fields, enumerants and methods have in common.
func (w *writer) member(out interface {
	SetName(string) error
	SetCodeOrder(uint16)
	NewAnnotations(int32) (schema.Annotation_List, error)
}, m *member) {
	types.Fail(out.SetName(m.Name.Text))
	out.SetCodeOrder(uint16(m.codeOrder))
	w.annotations(out.NewAnnotations, m.annotations)
}

func (w *writer) method(out schema.Method, m *member) {
	w.member(out, m)
	each(out.NewImplicitParameters, m.Generics, writeParameter)
	out.SetParamStructType(m.params.node.id)
	out.SetResultStructType(m.results.node.id)
	w.brand(out.NewParamBrand, m.params.brand)
	w.brand(out.NewResultBrand, m.results.brand)
}

func (w *writer) structNode(out schema.Node_structNode, n *node) {
	out.SetDataWordCount(uint16(n.layout.Words()))
	out.SetPointerCount(uint16(n.layout.Pointers))
	out.SetPreferredListEncoding(schema.ElementSize_inlineComposite)
	out.SetIsGroup(isGroup(n.Decl))
	if n.union != nil {
		out.SetDiscriminantOffset(uint32(n.union.Tag / 16))
	}
	if len(n.members) == 0 {
		return
	}
	each(out.NewFields, n.members, func(field schema.Field, m *member) {
		if field.SetDiscriminantValue(uint16(m.tag)); m.tag != noTag {
			out.SetDiscriminantCount(uint16(m.tag + 1))
		}
		w.field(field, m)
	})
}

func (w *writer) field(out schema.Field, m *member) {
	w.member(out, m)
	if m.Number != nil {
		out.Ordinal().SetExplicit(uint16(m.Number.Int))
	} else if m.Kind == syntax.ParamDecl {
		out.Ordinal().SetExplicit(uint16(m.codeOrder))
	}
	if m.group != nil {
		out.SetGroup()
		out.Group().SetTypeId(m.group.id)
		return
	}
	slot := out.Slot()
	slot.SetOffset(uint32(m.offset / max(1, m.typ.bits())))
	slot.SetHadExplicitDefault(m.Value != nil)
	w.typ(types.Must(slot.NewType()), m.typ)
	w.value(types.Must(slot.NewDefaultValue()), m.typ, m.preset)
}

func (w *writer) annotations(create func(int32) (schema.Annotation_List, error), all []annotation) {
	if len(all) == 0 {
		return
	}
	each(create, all, func(out schema.Annotation, a annotation) {
		out.SetId(a.node.id)
		w.value(types.Must(out.NewValue()), a.typ, a.value)
		w.brand(out.NewBrand, a.brand)
		if a.brand == nil {
			types.Must(out.NewBrand())
		}
	})
}

func (w *writer) typ(out schema.Type, r ref) {
	capnp.Struct(out).SetUint16(0, uint16(r.which()))
	switch r.kind() {
	case syntax.StructDecl, syntax.EnumDecl, syntax.InterfaceDecl:
		named := schema.Type_structType(out) // The three groups have the same layout.
		named.SetTypeId(r.node.id)
		w.brand(named.NewBrand, r.brand)
	case genericParam:
		pointer := out.AnyPointer()
		if id := r.node.parent.id; id != 0 {
			pointer.SetParameter()
			pointer.Parameter().SetScopeId(id)
			pointer.Parameter().SetParameterIndex(uint16(r.node.index))
		} else {
			pointer.SetImplicitMethodParameter()
			pointer.ImplicitMethodParameter().SetParameterIndex(uint16(r.node.index))
		}
	default:
		const unconstrained = 10 // the offset of its discriminant
		if capnp.Struct(out).SetUint16(unconstrained, uint16(r.node.index)); r.is("List") {
			w.typ(types.Must(out.List().NewElementType()), r.element())
		}
	}
}

func (w *writer) brand(create func() (schema.Brand, error), b *brand) {
	if b == nil {
		return
	}
	w.checkSize()
	var scopes []*brand
	for ; b != nil; b = b.outer {
		scopes = append(scopes, b)
	}
	each(types.Must(create()).NewScopes, scopes, func(out schema.Brand_Scope, b *brand) {
		if out.SetScopeId(b.scope.id); b.args == nil {
			out.SetInherit()
			return
		}
		each(out.NewBind, b.args, func(out schema.Brand_Binding, arg ref) { w.typ(types.Must(out.NewType()), arg) })
	})
}

func (w *writer) value(out schema.Value, typ ref, v value) {
	s := capnp.Struct(out)
	s.SetUint16(0, uint16(typ.which())) // Types and values have the same discriminants.
	at := types.PlaceInValue(*typ.basic())
	types.Fail(at.Set(s, types.Value{Bits: v.bits, Ptr: w.pointer(v)}))
}

// pointer writes v, unless it is no pointer.
func (w *writer) pointer(v value) capnp.Ptr {
	w.checkSize()
	switch v.typ.which() {
	case schema.Type_Which_text:
		return types.Must(capnp.NewText(w.seg, v.text)).ToPtr()
	case schema.Type_Which_data:
		return types.Must(capnp.NewData(w.seg, []byte(v.text))).ToPtr()
	case schema.Type_Which_list:
		return w.list(v.typ.element(), v.parts.items).ToPtr()
	case schema.Type_Which_structType:
		if v.parts.embedded.IsValid() {
			return v.parts.embedded.ToPtr()
		}
		s := types.Must(capnp.NewStruct(w.seg, sizeOf(v.typ)))
		w.fields(s, v.parts)
		return s.ToPtr()
	}
	return capnp.Ptr{}
}

func sizeOf(typ ref) capnp.ObjectSize {
	return capnp.ObjectSize{DataSize: capnp.Size(8 * typ.node.layout.Words()), PointerCount: uint16(typ.node.layout.Pointers)}
}

func (w *writer) fields(out capnp.Struct, s *parts) {
	if s.embedded.IsValid() {
		types.Fail(out.CopyFrom(s.embedded))
		return
	}
	for i, b := range s.data {
		if b != 0 {
			out.SetUint8(capnp.DataOffset(i), b)
		}
	}
	for i, v := range s.items {
		types.Fail(out.SetPtr(uint16(i), w.pointer(v)))
	}
}

func (w *writer) list(element ref, items []value) capnp.List {
	if element.kind() == syntax.StructDecl {
		out := w.structs(sizeOf(element), len(items))
		for i, v := range items {
			w.fields(out.Struct(i), v.parts)
		}
		return out
	}
	out := types.Must(element.basic().NewList(w.seg, int32(len(items))))
	for i, v := range items {
		types.Fail(element.basic().SetElement(out, i, types.Value{Bits: v.bits, Ptr: w.pointer(v)}))
	}
	return out
}
