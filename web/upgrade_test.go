package web_test

import (
	"context"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/vat/ref"
	"github.com/vatwork/vatwork/web"
	"github.com/vatwork/vatwork/web/internal/libraryapi"
)

// TestUnknownValues passes fields, arguments and union members that the schema lacks, and that may carry data. The calls fail.
func TestUnknownValues(t *testing.T) {
	h := publishArchive(t, libraryapi.NewArchive(newArchive()), web.Limits{})
	refused := func(method, arguments, want string) {
		t.Helper()
		if got := post(h, push(method, arguments), `["pull",1]`); !strings.Contains(got, `["reject",1,`) || !strings.Contains(got, want) {
			t.Errorf("%s(%s) = %s, want the error %s", method, arguments, got, want)
		}
	}
	for _, v := range []string{
		`"x"`, `1`, `-0.5`, `1e-9`, `true`, `["bigint","10"]`, `["nan"]`, `["bytes","AA"]`, `[[0]]`, `[[{}]]`, `{"a":"","b":{"c":1}}`, `["export",-1]`,
		`["date",0]`, `{"express":null}`, // That is how a union with a Void member looks.
	} {
		refused("tree", `{"chlidren":`+v+`}`, `there is no field \"chlidren\" (did you mean children?)`)
		refused("tree", `{"note":"","chlidren":`+v+`}`, `there is no field`)
		refused("text", `1,"",`+v, "text takes 1 arguments, not 3")
		refused("shape", `{},`+v, "shape takes an object with its parameters, not 2 arguments")
	}
	for _, v := range []string{`null`, `""`, `0`, `{}`} { // A newer member must not become the union's first one.
		refused("shape", `{"name":"x","star":`+v+`}`, `there is no field \"star\"`)
		refused("shape", `{"point":null,"fill":{"pattern":`+v+`}}`, `there is no field \"pattern\"`)
	}
	refused("tree", `{"childern":[[]]}`, `there is no field \"childern\"`)
	refused("shape", `{"name":"x","circle":2,"inside":null,"filling":{"color":0}}`, `there is no field \"filling\"`) // It would be a union's first member.
	refused("shape", `{"circle":2,"inside":null,"nmae":""}`, `there is no field \"nmae\" (did you mean name?)`)      // The name would be "unnamed".
	refused("shape", `{"name":"x","circle":2,"insdie":{"name":""}}`, `there is no field \"insdie\"`)
}

// TestDefaultMember passes unions without a member, which means the first one.
func TestDefaultMember(t *testing.T) {
	h := publishArchive(t, libraryapi.NewArchive(newArchive()), web.Limits{})
	const want = `["resolve",1,{"name":"unnamed","point":null,"fill":{"none":null},"inside":null}]`
	for _, shape := range []string{`{}`, `{"fill":{}}`, `{"circle":["undefined"],"fill":null}`} {
		if got := post(h, push("shape", shape), `["pull",1]`); got != want {
			t.Errorf("shape(%s) = %s, want %s", shape, got, want)
		}
	}
}

// TestEmptyFields passes the fields and arguments of a newer schema with empty values. The calls ignore them.
func TestEmptyFields(t *testing.T) {
	h := publishArchive(t, libraryapi.NewArchive(newArchive()), web.Limits{})
	for _, v := range []string{
		`""`, `0`, `-0`, `0.0`, `false`, `null`, `["undefined"]`, `["bigint","0"]`, `["bytes",""]`, `[[]]`, `{}`, `{"street":"","at":{"x":0,"tags":[[]]}}`,
	} {
		for _, tt := range []struct{ method, arguments, want string }{
			{"tree", `{"note":` + v + `,"children":[[{"children":[[]],"note":` + v + `}]]}`, `{"children":[[{"children":[[]]}]]}`},
			{"text", `1,` + v + `,` + v, `"x"`},
			{"shape", `{"name":"x","inside":null,"fill":{},"circle":2,"note":` + v + `},` + v, `"circle":2`},
			{"shape", `{"name":"x","inside":null,"fill":{},"point":null,"note":` + v + `}`, `"point":null`},
			{"shape", `{"rectangle":{"width":0,"height":1,"depth":` + v + `},"star":["undefined"],"fill":{"pattern":["undefined"]}}`, `"rectangle":{"width":0`},
		} {
			if got := post(h, push(tt.method, tt.arguments), `["pull",1]`); !strings.HasPrefix(got, `["resolve",`) || !strings.Contains(got, tt.want) {
				t.Errorf("%s(%s) = %s, want %s", tt.method, tt.arguments, got, tt.want)
			}
		}
	}
}

// TestUnknownMember reads a union whose member only a newer schema has. The page sees a mark, and can't write the value back.
func TestUnknownMember(t *testing.T) {
	x := newArchive()
	methods := libraryapi.ArchiveMethods(nil, x)
	shape := &methods[len(methods)-1]
	*shape = ref.Handle(&shape.Method, func(_ context.Context, in *ref.Incoming) error {
		in.Results(new(libraryapi.Shape).CapnpSize(), 0).SetUint16(0, 9)
		return nil
	})
	h := publishArchive(t, libraryapi.Archive{Ref: ref.New(methods, x)}, web.Limits{})
	const marked = `{"name":"unnamed","fill":{"none":null},"inside":null,"$unknown":9}`
	if got := post(h, push("shape", `{}`), `["pull",1]`); got != `["resolve",1,`+marked+`]` {
		t.Errorf("got %s, want %s", got, marked)
	}
	for _, back := range []string{marked, `["pipeline",1]`, `{"inside":["pipeline",1]}`, `{"circle":1,"$unknown":9}`} {
		if got := post(h, push("shape", `{}`), push("shape", back), `["pull",2]`); !strings.Contains(got, "has member 9 of a newer schema") {
			t.Errorf("shape(%s) = %s, want an error", back, got)
		}
	}
}
