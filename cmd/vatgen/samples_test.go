package main

import (
	"math"
	"math/rand/v2"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/cmd/vatgen/internal/model"
	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// A sampler makes random messages. Values that Go cannot tell from null are null in them: empty texts, structs with only defaults outside
// of lists, and empty lists in unions. Fields with a default are never null.
type sampler struct {
	*model.Request
	rand  *rand.Rand
	isCut bool // a struct with a default is null, because it would be nested too deep
}

func newSampler(r *model.Request) *sampler {
	return &sampler{Request: r, rand: rand.New(rand.NewPCG(1, 0))}
}

// maxDepth is how deep structs are nested.
const maxDepth = 4

// message returns a message whose root is the struct n, or nil if the default of a struct always contains the same struct.
func (m *sampler) message(n *model.Node) *capnp.Message {
	for range 100 {
		msg, seg := capnp.NewSingleSegmentMessage(nil)
		s := types.Must(capnp.NewRootStruct(seg, n.Size))
		m.isCut = false
		if m.fill(s, types.Branded{ID: n.Id()}, 0); !m.isCut {
			return msg
		}
	}
	return nil
}

// fill sets the fields of a struct or group.
func (m *sampler) fill(s capnp.Struct, of types.Branded, depth int) {
	n, member := m.Node(of.ID), uint16(types.NoMember)
	if count := n.StructNode().DiscriminantCount(); count > 0 {
		member = uint16(m.rand.UintN(uint(count)))
		types.Fail(n.Tag.Set(s, member))
	}
	for _, f := range n.Fields {
		switch t := f.Type.In(of.Brand); {
		case f.IsMember() && f.Member != member:
		case t.Kind == types.Group:
			m.fill(s, t.Branded, depth)
		case !t.IsPointer():
			types.Fail(f.Set(s, m.value(nil, t, depth)))
		default:
			m.setPointer(s, f, t, depth)
		}
	}
}

func (m *sampler) setPointer(s capnp.Struct, f types.Field, t types.Type, depth int) {
	hasDefault := f.Default.Ptr.IsValid()
	if !hasDefault && m.rand.UintN(4) == 0 {
		return
	}
	v := m.value(s.Segment(), t, depth+1)
	m.isCut = m.isCut || hasDefault && !v.Ptr.IsValid()
	if f.IsMember() && v.Ptr.List().IsValid() && v.Ptr.List().Len() == 0 {
		return
	}
	if hasDefault || !v.Ptr.Struct().IsValid() || !isDefault(v.Ptr.Struct()) {
		types.Fail(f.Set(s, v))
	}
}

func isDefault(s capnp.Struct) bool {
	return types.Must(capnp.Equal(s.ToPtr(), types.Must(capnp.NewStruct(s.Segment(), capnp.ObjectSize{})).ToPtr()))
}

// value returns a random value. Numbers are sometimes 0, and capabilities are null.
func (m *sampler) value(seg *capnp.Segment, t types.Type, depth int) (v types.Value) {
	text := "text "[m.rand.UintN(4):]
	switch {
	case t.Name == "Float32": // NaN has several bit patterns, and processors may change them.
		v.Bits = uint64(math.Float32bits(m.rand.Float32()))
	case t.Name == "Float64":
		v.Bits = math.Float64bits(m.rand.NormFloat64())
	case t.Kind == types.Bool:
		v.Bits = m.rand.Uint64() & 1
	case !t.IsPointer():
		v.Bits = m.rand.Uint64() >> (m.rand.UintN(8) * 8)
	case t.Kind == types.Text, t.IsAny():
		v.Ptr = types.Must(capnp.NewText(seg, text)).ToPtr()
	case t.Kind == types.Data:
		v.Ptr = types.Must(capnp.NewData(seg, []byte(text))).ToPtr()
	case t.Kind == types.List:
		v.Ptr = m.list(seg, *t.Elem, depth).ToPtr()
	case t.Kind == types.Struct && depth <= maxDepth:
		s := types.Must(capnp.NewStruct(seg, m.Node(t.ID).Size))
		m.fill(s, t.Branded, depth)
		v.Ptr = s.ToPtr()
	case t.Name == "AnyList":
		v.Ptr = types.Must(capnp.NewTextList(seg, 2)).ToPtr()
	case t.Name == "AnyStruct":
		s := types.Must(capnp.NewStruct(seg, capnp.ObjectSize{DataSize: 8, PointerCount: 1}))
		s.SetUint64(0, m.rand.Uint64())
		types.Fail(s.SetText(0, text))
		v.Ptr = s.ToPtr()
	}
	return v
}

func (m *sampler) list(seg *capnp.Segment, elem types.Type, depth int) capnp.List {
	length := m.rand.Int32N(4)
	if depth > maxDepth {
		length = 0
	}
	if elem.Kind == types.Struct {
		l := types.Must(capnp.NewCompositeList(seg, m.Node(elem.ID).Size, length))
		for i := range l.Len() {
			m.fill(l.Struct(i), elem.Branded, depth)
		}
		return l
	}
	l := types.Must(elem.NewList(seg, length))
	for i := range l.Len() {
		types.Fail(elem.SetElement(l, i, m.value(seg, elem, depth)))
	}
	return l
}
