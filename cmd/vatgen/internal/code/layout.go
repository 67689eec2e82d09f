package code

import (
	"fmt"
	"strings"

	"github.com/vatwork/vatwork/cmd/vatgen/internal/model"
	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// A layout is a ref.Layout that is being built.
type layout struct {
	data, pointers []uint64
	unions         []string
}

// writeLayout writes the variable that tells package ref which parts of a struct its schema uses.
func (w *file) writeLayout(n *model.Node) {
	var l layout
	w.addFields(&l, n)
	w.p("var %s = %s%s\n", n.Unexported("layout"), w.lib("ref.Layout"), l.literal(fmt.Sprintf("ID: %#x, Name: %q", n.Id(), n.Title)))
}

// addFields adds the fields of a struct or group to l.
func (w *file) addFields(l *layout, n *model.Node) {
	var members []layout
	for _, f := range w.Fields(n.Own()) {
		if !f.IsMember() {
			w.addField(l, f)
			continue
		}
		for len(members) <= int(f.Member) {
			members = append(members, layout{})
		}
		w.addField(&members[f.Member], f)
	}
	if len(members) > 0 {
		setBits(&l.data, 16*uint32(n.Tag), 16)
		all := join(members, func(m layout) string { return "\n" + m.literal() })
		l.unions = append(l.unions, fmt.Sprintf("{Tag: %d, Members: []ref.Layout{%s,\n}}", 2*n.Tag, all))
	}
}

func (w *file) addField(l *layout, f model.Field) {
	switch {
	case f.Type.Kind == types.Group:
		w.addFields(l, w.Node(f.Type.ID))
	case f.Type.IsPointer():
		setBits(&l.pointers, f.Offset, 1)
	case f.Type.Kind != types.Void:
		setBits(&l.data, f.Offset*f.Type.Bits, f.Type.Bits)
	}
}

// setBits sets count bits, which are in one word.
func setBits(words *[]uint64, first, count uint32) {
	for len(*words) <= int(first/64) {
		*words = append(*words, 0)
	}
	(*words)[first/64] |= (1<<count - 1) << (first % 64)
}

// literal returns the composite literal for l, without its type. It begins with fields.
func (l layout) literal(fields ...string) string {
	hex := func(word uint64) string { return fmt.Sprintf("%#x", word) }
	if len(l.data) > 0 {
		fields = append(fields, "Data: []uint64{"+join(l.data, hex)+"}")
	}
	if len(l.pointers) > 0 {
		fields = append(fields, "Pointers: []uint64{"+join(l.pointers, hex)+"}")
	}
	if len(l.unions) > 0 {
		fields = append(fields, "Unions: []ref.Layout{"+strings.Join(l.unions, ", ")+"}")
	}
	return "{" + strings.Join(fields, ", ") + "}"
}
