package dynamic

import (
	"encoding/base64"
	"errors"
	"slices"
	"strconv"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/internal/base/schema/types"
	"github.com/vatwork/vatwork/internal/schema/jsontree"
)

// CapnWeb is the JSON of pages: see package web.
var CapnWeb = Dialect{
	rules: capnWeb{}, comma: ",", colon: ":", list: [2]string{"[[", "]]"}, long: [2]string{`["bigint","`, `"]`},
	nan: `["nan"]`, inf: `["inf"]`, minusInf: `["-inf"]`, hasDoubles: true, allowsHalves: true, maxText: MaxPage, maxExpansion: maxExpansion,
	maxNesting: maxPageDepth,
}

const (
	MaxPage      = 31 << 20 // bytes of JSON in a result or a callback's parameters (capnweb's limit is 32 MiB); beyond: the call fails
	maxExpansion = 64 << 20 // bytes of decoded structs and lists in a browser's call; beyond: the call fails

	// capnweb closes the session if it gets a value with 256 levels, of which a call's arguments and the innermost value take one each.
	maxPageDepth = 254 // nested structs and lists in a browser's arguments and results; beyond: the call fails
)

// ErrLong is the error for a value with more text than MaxPage.
var ErrLong = CapnWeb.checkLength(MaxPage + 1)

type capnWeb struct{}

// adapt leaves out Void, unless it is in a union. Go has no such fields either.
func (capnWeb) adapt(n *Node, all []Field) []Field {
	for i := range all {
		f := &all[i]
		f.Key, f.isEndless = types.Property(f.Name), isEndless(n, f.Field)
	}
	return slices.DeleteFunc(all, func(f Field) bool { return f.Type.Kind == types.Void && !f.IsMember() })
}

// isEndless reports whether the default of f, a field of n, would have another such struct in it, without end. Then a null struct is
// null in JavaScript, as it is nil in Go.
func isEndless(n *Node, f types.Field) bool {
	if f.Type.Kind != types.Struct || f.HasDefault() || f.IsMember() && f.Member != 0 { // The default of a union has its first member.
		return false
	}
	schemas := n.codec.schemas
	scopes := schemas.Scopes(types.Must(schemas.Find(n.id)))
	around := slices.IndexFunc(scopes, func(s schema.Node) bool {
		return s.Which() == schema.Node_Which_structNode && !s.StructNode().IsGroup()
	})
	seen := map[uint64]bool{}
	var leadsBack func(types.Type) bool
	leadsBack = func(t types.Type) bool {
		if t.Kind != types.Struct && t.Kind != types.Group || seen[t.ID] {
			return false
		}
		seen[t.ID] = true
		l, _ := schemas.Layout(t.ID) // The error comes when such a struct is used.
		return t.ID == scopes[around].Id() || slices.ContainsFunc(l.Fields, func(inner types.Field) bool {
			isInDefault := !inner.IsMember() || inner.Member == 0 && f.Member == 0
			return isInDefault && !inner.HasDefault() && leadsBack(inner.Type.In(t.Brand))
		})
	}
	return around >= 0 && leadsBack(f.Type)
}

// appendName escapes nothing, because the names are those of the program's own schemas.
func (capnWeb) appendName(b []byte, name string) []byte {
	return append(append(append(b, '"'), name...), '"')
}

func (capnWeb) appendText(b, text []byte) []byte { return AppendText(b, text) }

func (capnWeb) writeData(w *Writer, data []byte) {
	w.Text = append(base64.RawStdEncoding.AppendEncode(append(w.Text, `["bytes","`...), data), `"]`...)
}

func (capnWeb) writeAny(w *Writer, t *Type, p capnp.Ptr) error {
	if t.IsCapability() || p.TextBytes() == nil {
		return errors.New("a value of any type can only be a text or an object")
	}
	w.Text = AppendText(w.Text, p.TextBytes())
	return nil
}

func (capnWeb) isDefault(_ *Type, v jsontree.Value) bool { return v.IsNothing() }
func (capnWeb) takesText(t *Type) bool                   { return !t.IsCapability() }

func (capnWeb) number(v jsontree.Value) string {
	switch {
	case v.Is('0'):
		return string(v.Raw())
	case v.IsExpression("bigint") && v.Len() == 2:
		return string(v.Element(1).Raw())
	case v.IsExpression("nan"), v.IsExpression("inf"), v.IsExpression("-inf"):
		return v.First().Text()
	}
	return ""
}

func (capnWeb) elements(v jsontree.Value) (jsontree.Value, bool) {
	if v.IsArray() {
		return v.First(), true
	}
	return v, false
}

func (capnWeb) readData(_ *Reader, seg *capnp.Segment, v jsontree.Value) (capnp.Ptr, error) {
	if v.IsExpression("blob") && v.Len() == 3 {
		v = v.Element(2)
	}
	if !v.IsExpression("bytes") || v.Len() < 2 {
		return capnp.Ptr{}, Want("a Uint8Array", v)
	}
	return newEncoded(seg, "base64", v.Element(1))
}

// readFields takes each field by its property, or else by its name in the schema.
func (capnWeb) readFields(r *Reader, t *Type, to capnp.Struct, object jsontree.Value) error {
	if err := t.Node.load(); err != nil {
		return err
	}
	properties := cursor{object: object, next: object.First(), left: object.Len() / 2}
	chosen, null := make([]*Field, 0, 2), make([]*Field, 0, 2)
	omitsField := false
	for i := range t.Node.Fields {
		f := &t.Node.Fields[i]
		v, found := properties.get(f.Key)
		if !found && f.Key != f.Name {
			v, found = properties.get(f.Name)
		}
		if !found || v.IsExpression("undefined") {
			omitsField = omitsField || !f.IsMember()
			continue
		}
		if err := r.Field(f, t, to, v); err != nil {
			return jsontree.Within(f.Key, err)
		}
		if f.IsMember() && isNull(f.typ, v) {
			null = append(null, f)
		} else if f.IsMember() {
			chosen = append(chosen, f)
		}
	}
	if err := choose(to, t.Node, chosen, null, ""); err != nil || properties.left == 0 {
		return err
	}
	return checkKeys(t.Node, object, !omitsField && (len(chosen)+len(null) > 0 || !t.Node.hasUnion))
}

// checkKeys returns an error if ignoring the object's unknown keys could lose data. A page passes the fields of a newer schema
// back with empty values if it has read them through an upgraded node, so those are ignored, if ignoresEmpty.
// Even an empty value matters in a union without a known member, where it may select a newer one, and beside an omitted
// field, whose name it may misspell. A field can also have two keys: its property, and its name in the schema.
func checkKeys(n *Node, object jsontree.Value, ignoresEmpty bool) error {
	isGiven := make([]bool, len(n.Fields))
	for key := range object.Keys() {
		v := key.Next()
		if i := slices.IndexFunc(n.Fields, func(f Field) bool { return key.Equals(f.Key) || key.Equals(f.Name) }); i >= 0 {
			if isGiven[i] {
				return jsontree.Within(n.Fields[i].Key, key.Blame(jsontree.ErrDuplicate))
			}
			isGiven[i] = true
			continue
		}
		if v.IsExpression("undefined") || ignoresEmpty && IsEmpty(v) {
			continue
		}
		var known []string
		for _, f := range n.Fields {
			known = append(known, f.Key, f.Name)
		}
		return unknownField(key, known)
	}
	return nil
}

// IsEmpty reports whether a page's value is null, undefined, false, zero or of length zero, or an object of such values.
// An object with a null in it is not empty, because that is how a union selects a Void member.
func IsEmpty(v jsontree.Value) bool {
	switch {
	case v.Is('{'):
		for key := range v.Keys() {
			if x := key.Next(); x.Is('n') || !IsEmpty(x) {
				return false
			}
		}
		return true
	case v.IsArray():
		return v.First().Len() == 0
	case v.IsExpression("bytes"):
		return v.Len() >= 2 && v.Element(1).Equals("")
	case v.IsNothing(), v.Is('f'), v.Equals(""):
		return true
	}
	x, err := strconv.ParseFloat(capnWeb{}.number(v), 64)
	return err == nil && x == 0
}

// A cursor finds the values of an object. It is fast if they have the order of the schema, as most have.
type cursor struct {
	object jsontree.Value
	next   jsontree.Value // the key after the last one that was found
	left   int            // values that were not found yet
}

func (c *cursor) get(key string) (v jsontree.Value, found bool) {
	if c.left == 0 {
		return v, false
	}
	if c.next.IsBefore(c.object.Next()) && c.next.Equals(key) {
		v = c.next.Next()
	} else if v, found = c.object.Member(key); !found {
		return v, false
	}
	c.left--
	c.next = v.Next()
	return v, true
}
