package code

import (
	"fmt"
	"slices"
	"strings"

	"github.com/vatwork/vatwork/cmd/vatgen/internal/model"
	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// A variant is another form of a reference's method, whose name has a suffix.
type variant struct {
	suffix string
	head   func(*file, model.Method, *signature) head
	write  func(*file, *model.Node, model.Method)
}

// A head is what an inherited variant shares with the original.
type head struct {
	doc, signature string
	args           string // that pass the parameters on
	added          string // the name of the parameter or result that only the variant has
}

// variantsOf returns the variants of m, except for those whose names are taken.
func (w *file) variantsOf(m model.Method, taken model.Names) (all []variant) {
	s := w.newSignature(m)
	references, values := s.split()
	if len(references) == 0 && slices.ContainsFunc(values, func(v variable) bool { return v.Type.Kind == types.Data }) {
		all = append(all, variant{"InPlace", (*file).headOfInPlace, (*file).writeInPlace})
	}
	if m.Results.IsNamed && len(w.referencesIn(s.results)) > 0 {
		all = append(all, variant{"Early", (*file).headOfEarly, (*file).writeEarly})
	}
	if m.IsStream && len(s.params) == 1 && s.params[0].Type.Kind != types.Data { // For Data, there is vat.StreamWriter.
		all = append(all, variant{"All", (*file).headOfAll, (*file).writeAll})
	}
	return slices.DeleteFunc(all, func(v variant) bool { return taken[m.Name+v.suffix] })
}

func (w *file) headOfInPlace(m model.Method, s *signature) head {
	use := s.names.Claim("use")
	return head{
		doc:       fmt.Sprintf("%sInPlace is %s without a copy of the data, which is there until %s returns.", m.Name, m.Name, use),
		signature: fmt.Sprintf("%s, %s func(%s) error) error", strings.TrimSuffix(s.in(), ")"), use, declarations(s.results)),
		args:      s.args() + ", " + use,
		added:     use,
	}
}

// writeInPlace writes the variant that doesn't copy the data in the results.
func (w *file) writeInPlace(n *model.Node, m model.Method) {
	s := w.newSignature(m)
	h := w.headOfInPlace(m, &s)
	w.comment(h.doc)
	call := w.beginCall(n, m, &s, m.Name+"InPlace"+h.signature)
	reader := s.names.Claim("r")
	w.p("%s := %s.Wait()\ndefer %s.End()", reader, call, call)
	w.declareValues(reader, s.results)
	w.p("if err := %s.Err(); err != nil {\nreturn err\n}\nreturn %s(%s)\n}\n", reader, h.added, list(s.results))
}

func (w *file) headOfAll(m model.Method, s *signature) head {
	values := s.names.Claim("values")
	return head{
		doc: fmt.Sprintf("%sAll calls %s for each value, no faster than the object takes them, and returns when all have arrived. "+
			"The first error ends it.", m.Name, m.Name),
		signature: fmt.Sprintf("(ctx context.Context, %s %s[%s]) error", values, w.lib("iter.Seq"), s.params[0].typ),
		args:      "ctx, " + values,
		added:     values,
	}
}

// writeAll writes the variant of a streaming method that sends many values, and waits for them.
func (w *file) writeAll(n *model.Node, m model.Method) {
	s := w.newSignature(m)
	receiver, h := s.names.Claim("x"), w.headOfAll(m, &s)
	w.comment(h.doc)
	w.p("func (%s %s) %sAll%s {", receiver, w.typeName(n.Own()), m.Name, h.signature)
	w.p("return %s(ctx, %s.Ref, %s, %s.%s)\n}\n", w.lib("ref.SendAll"), receiver, h.added, receiver, m.Name)
}

func (w *file) headOfEarly(m model.Method, s *signature) head {
	early := s.names.Claim("early")
	return head{
		doc:       fmt.Sprintf("%sEarly is %s, but returns at once a struct that has the references alone. Calls on them need not wait.", m.Name, m.Name),
		signature: fmt.Sprintf("%s (%s %s, wait func() %s)", s.in(), early, s.results[0].typ, returned(s.results)),
		args:      s.args(),
		added:     early,
	}
}

// writeEarly writes the variant that returns the references in a named result struct at once.
func (w *file) writeEarly(n *model.Node, m model.Method) {
	s := w.newSignature(m)
	h := w.headOfEarly(m, &s)
	w.comment(h.doc)
	call := w.beginCall(n, m, &s, m.Name+"Early"+h.signature)
	for _, f := range w.referencesIn(s.results) {
		w.readField(call, h.added+"."+f.Name, f)
	}
	w.writeLater(&s, call, h.added, s.results)
	w.p("}\n")
}
