package web

import (
	"fmt"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/schema/dynamic"
	"github.com/vatwork/vatwork/internal/schema/jsontree"
	"github.com/vatwork/vatwork/vat/ref"
)

type (
	document = jsontree.Document
	value    = jsontree.Value
)

const (
	maxDepth  = 10_000 // brackets around a value in a browser's message, of which capnweb sends about 500; beyond: its connection closes
	maxLevels = 255    // nested objects and arrays in a value that a browser makes of results; beyond: the expression fails
)

// undefined is JavaScript's undefined, which stands for anything that is missing.
var undefined, _ = jsontree.Parse([]byte(`["undefined"]`), maxDepth)

// readParams writes the arguments of a call into its parameters.
func readParams(d *dynamic.Reader, m *method, to capnp.Struct, arguments value) error {
	fields, n := m.params.Node.Fields, arguments.Len()
	if m.params.Node.IsNamed {
		if n == 0 || hasExtra(arguments, 1) {
			return fmt.Errorf("%s takes an object with its parameters, not %d arguments", m.MethodName, n)
		}
		return d.Struct(m.params, to, arguments.First())
	}
	if hasExtra(arguments, len(fields)) {
		return fmt.Errorf("%s takes %d arguments, not %d", m.MethodName, len(fields), n)
	}
	x := arguments.First()
	for i := range min(n, len(fields)) {
		if err := d.Field(&fields[i], m.params, to, x); err != nil {
			return fmt.Errorf("%s: %w", fields[i].Key, err)
		}
		x = x.Next()
	}
	return nil
}

// hasExtra reports whether an argument after the first n has a value. Empty ones may be parameters of a newer schema.
func hasExtra(arguments value, n int) bool {
	x := arguments.First()
	for i := range arguments.Len() {
		if i >= n && !dynamic.IsEmpty(x) {
			return true
		}
		x = x.Next()
	}
	return false
}

// An encoder converts a message into Cap'n Web's JSON.
type encoder struct {
	dynamic.Writer
	set   *schemaSet
	from  ref.Reader
	known map[capnp.CapabilityID]*export // the objects of the message that have an export; nil while there are none
}

func newEncoder(s *schemaSet, from ref.Reader) *encoder {
	e := &encoder{set: s, from: from, Writer: dynamic.Writer{Codec: s.Codec, Document: &document{Text: make([]byte, 0, 64)}}}
	e.Caps = e
	return e
}

// WriteCap implements dynamic.CapWriter.
func (e *encoder) WriteCap(t *dynamic.Type, p capnp.Ptr) {
	id := p.Interface().Capability()
	if e.known[id] == nil {
		e.know(id, &export{object: &object{ref: e.from.RawRef(p), methods: e.set.interfaceOf(t.Branded)}})
	}
	e.AppendRef(e.known[id])
}

// know sets the export for an object of the message.
func (e *encoder) know(id capnp.CapabilityID, x *export) {
	if e.known == nil {
		e.known = map[capnp.CapabilityID]*export{}
	}
	e.known[id] = x
}

// results writes what a method returns: nothing, one value, or an object with several.
func (e *encoder) results(t *dynamic.Type) error {
	switch {
	case len(t.Node.Fields) == 0:
		e.Text = append(e.Text, `["undefined"]`...)
		return nil
	case isValue(t):
		return e.Field(&t.Node.Fields[0], t, e.from.Raw())
	}
	return e.Struct(t, e.from.Raw())
}

// params writes parameters as a list.
func (e *encoder) params(t *dynamic.Type) error {
	e.Text = append(e.Text, '[')
	if t.Node.IsNamed {
		if err := e.Struct(t, e.from.Raw()); err != nil {
			return err
		}
	} else {
		for i := range t.Node.Fields {
			if i > 0 {
				e.Text = append(e.Text, ',')
			}
			if err := e.Field(&t.Node.Fields[i], t, e.from.Raw()); err != nil {
				return err
			}
		}
	}
	e.Text = append(e.Text, ']')
	return nil
}

// objectOf returns the object that v stands for, or nil.
func objectOf(v value) *export {
	x, _ := v.Object().(*export)
	return x
}
