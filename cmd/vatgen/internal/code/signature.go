package code

import (
	"strings"

	"github.com/vatwork/vatwork/cmd/vatgen/internal/model"
)

// A signature has the parameters and results of a method, as Go names them.
type signature struct {
	params, results []variable
	names           model.Names // the names that are taken in the method
}

// A variable is a parameter or a result.
type variable struct {
	model.Field
	name, typ string
	isWhole   bool // the variable is the struct with all parameters or results
}

// builtin are names that generated methods use, so no parameter may hide them.
var builtin = strings.Fields("bool byte error false float32 float64 int8 int16 int32 int64 len new nil string true uint8 uint16 uint32 uint64")

func (w *file) newSignature(m model.Method) signature {
	w.lib("context.Context")
	s := signature{names: model.Names{"ctx": true, "err": true, "wait": true}}
	for name := range w.packages {
		s.names[name] = true
	}
	for _, name := range builtin {
		s.names[name] = true
	}
	variables := func(v model.Values, again string) (all []variable) {
		for _, f := range v.Fields {
			name := f.Name
			if again != "" && s.names[name] {
				name = strings.TrimRight(name, "_") + again
			}
			all = append(all, variable{f, s.names.Claim(name), w.typeName(f.Type), v.IsNamed})
		}
		return all
	}
	s.params = variables(m.Params, "")
	s.results = variables(m.Results, "Result")
	return s
}

// server returns the signature of the method of an object.
func (s signature) server() string {
	return s.in() + " " + returned(s.results)
}

// client returns the signature of the method of a reference, which returns references at once.
func (s signature) client() string {
	references, others := s.split()
	switch {
	case len(references) == 0:
		return s.server()
	case len(others) == 0:
		return s.in() + " (" + declarations(references) + ")"
	}
	return s.in() + " (" + declarations(references) + ", wait func() " + returned(others) + ")"
}

// types returns the types of the parameters and results, to compare methods that have the same name.
func (s signature) types() string {
	return strings.ReplaceAll(typesOf(s.params)+" -> "+typesOf(s.results), "[]byte", "[]uint8")
}

func (s signature) in() string {
	if len(s.params) == 0 {
		return "(ctx context.Context)"
	}
	return "(ctx context.Context, " + declarations(s.params) + ")"
}

// args returns the arguments that pass the parameters on.
func (s signature) args() string { return list(append([]variable{{name: "ctx"}}, s.params...)) }

// returned returns the result list of a function that also returns an error, such as "(n int, err error)".
func returned(results []variable) string {
	if len(results) == 0 {
		return "error"
	}
	return "(" + declarations(results) + ", err error)"
}

func declarations(all []variable) string {
	return join(all, func(v variable) string { return v.name + " " + v.typ })
}

func typesOf(all []variable) string { return join(all, func(v variable) string { return v.typ }) }

func list(all []variable) string { return join(all, func(v variable) string { return v.name }) }

// join returns the texts for all, with commas between them.
func join[T any](all []T, text func(T) string) string {
	texts := make([]string, len(all))
	for i, x := range all {
		texts[i] = text(x)
	}
	return strings.Join(texts, ", ")
}

// split returns the results that callers get at once, and the results that they wait for.
func (s signature) split() (references, others []variable) {
	for _, v := range s.results {
		if v.Type.IsCapability() && !v.IsGeneric {
			references = append(references, v)
		} else {
			others = append(others, v)
		}
	}
	return references, others
}
