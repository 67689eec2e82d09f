package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/cmd/vatgen/internal/code"
	"github.com/vatwork/vatwork/cmd/vatgen/internal/source"
	"github.com/vatwork/vatwork/internal/base/schema/types"
)

const (
	stateID    = "@0xb329c2347609f1e1;\n"
	state      = "struct State { owner @0 :Text; cents @1 :Int64; }"
	renumbered = "struct State { owner @0 :Text; limit @1 :Int64; cents @2 :Int64; }"
)

// TestMisreadIsRefused renumbers a field. The command leaves the code alone, unless it gets -breaking.
func TestMisreadIsRefused(t *testing.T) {
	dir := newModule(t, map[string]string{"api/a.capnp": stateID + state})
	schema, generated := filepath.Join(dir, "api/a.capnp"), filepath.Join(dir, "api/a.vat.go")
	types.Fail(run([]string{schema}))
	before := strings.ReplaceAll(read(t, generated), "\n", "\r\n") // as Git checks it out on Windows
	writeFiles(t, dir, map[string]string{"api/a.capnp": stateID + renumbered, "api/a.vat.go": before})
	out, exit := vatgen(dir, "api/a.capnp")
	if exit != 1 || !strings.Contains(out, "a.capnp:2: State.cents is @2, was @1") || !strings.Contains(out, "-breaking") || read(t, generated) != before {
		t.Errorf("exit code %d, and:\n%s", exit, out)
	}

	conflict := strings.Replace(before, "capnp_schema = `\r\n", "capnp_schema = `\r\n<<<<<<< HEAD\r\n", 1)
	writeFiles(t, dir, map[string]string{"api/a.vat.go": conflict})
	if err := run([]string{schema}); err == nil || !strings.Contains(err.Error(), "can't be compared") {
		t.Errorf("after a merge conflict: %v", err)
	}
	if err := run([]string{"-breaking", schema}); err != nil || !strings.Contains(read(t, generated), "Limit") {
		t.Errorf("with -breaking: %v", err)
	}

	writeFiles(t, dir, map[string]string{"api/a.capnp": stateID + strings.Replace(renumbered, "}", "to @3 :Capability; }", 1)})
	if out, exit := vatgen(dir, "api/a.capnp"); exit != 0 || !strings.Contains(out, "State.to is new, and can hold a reference") {
		t.Errorf("after an addition, the exit code is %d, and:\n%s", exit, out)
	}
}

// TestReplaced compares schemas with the code of their last version. A text is the content of api/a.capnp, unless it begins with
// a path.
func TestReplaced(t *testing.T) {
	const other, importing = "other/b.capnp @0xb329c2347609f1e2; ", `struct A { s @0 :import "/other/b.capnp".State; } `
	dir := newModule(t, nil)
	for name, c := range map[string]struct {
		older, newer []string
		refusal      string
		note         string
	}{
		"a new field":      {older: []string{state}, newer: []string{strings.Replace(state, "}", "limit @2 :Int64; }", 1)}},
		"a renamed field":  {older: []string{state}, newer: []string{strings.Replace(state, "cents", "balance", 1)}},
		"a removed type":   {older: []string{state + "struct B { x @0 :Int8; }"}, newer: []string{state}},
		"a removed method": {older: []string{"interface I { a @0 (); b @1 (); }"}, newer: []string{"interface I { a @0 (); }"}},
		"a renamed type": {
			older: []string{state + "struct A { s @0 :State; }"}, newer: []string{"struct B { owner @0 :Text; cents @1 :Int64; } struct A { s @0 :B; }"},
		},
		"a moved type": {older: []string{state + "struct A { s @0 :State; }"}, newer: []string{importing, other + state}},

		"a removed field": {[]string{state}, []string{"struct State { owner @0 :Text; }"}, "State.cents is gone", ""},
		"a type":          {[]string{state}, []string{strings.Replace(state, "Int64", "Float64", 1)}, "is Float64, was Int64", ""},
		"an enumerant":    {[]string{"enum E { a @0; b @1; }"}, []string{"enum E { b @0; a @1; }"}, "E.a is @1", ""},
		"a parameter":     {[]string{"interface I { a @0 (x :Text, y :Text); }"}, []string{"interface I { a @0 (y :Text, x :Text); }"}, `parameter "x"`, ""},
		"a method":        {[]string{"interface I { a @0 (); b @1 (); }"}, []string{"interface I { b @0 (); a @1 (); }"}, "call another method", ""},
		"a list of structs": {
			[]string{"struct A { x @0 :List(Text); }"}, []string{"struct A { x @0 :List(B); } struct B { x @0 :Text; y @1 :Text; }"}, "drop all but", "",
		},
		"in a renamed type": {[]string{state}, []string{strings.Replace(renumbered, "State", "Account", 1)}, "Account.cents is @2", ""},
		"in a renamed file": {[]string{state}, []string{"api/z.capnp " + stateID + renumbered}, "z.capnp:2: State.cents", ""},
		"with another ID":   {[]string{state}, []string{"api/a.capnp @0xb329c2347609f1e3; " + renumbered}, "State.cents", ""},
		"in a second file": {
			[]string{"struct A {}", "api/b.capnp @0xb329c2347609f1e2; " + state}, []string{"struct A {}", "api/b.capnp @0xb329c2347609f1e2; " + renumbered},
			"b.capnp:1: State.cents", "",
		},
		"without a former import": {
			[]string{importing + `interface I extends(import "/other/b.capnp".J) { a @0 import "/other/b.capnp".State; }`, other + state + "interface J {}"},
			[]string{"struct A { s @0 :Text; } interface I { a @0 (); }"}, "A.s is Text, was the type @0x", "",
		},

		"a new parameter": {[]string{"interface I { a @0 (); }"}, []string{"interface I { a @0 (n :Int8); }"}, "", `parameter "n" is new: an older program`},
		"a new member": {
			[]string{"struct A { union { a @0 :Void; b @1 :Void; } }"}, []string{"struct A { union { a @0 :Void; b @1 :Void; c @2 :Void; } }"}, "", "A.c is new in a union",
		},
		"a new reference": {[]string{"struct A {}"}, []string{"struct A { b @0 :List(B); } struct B { b @0 :B; i @1 :I; } interface I {}"}, "", "A.b is new, and can hold"},
	} {
		t.Run(name, func(t *testing.T) {
			for _, folder := range []string{"api", "other"} {
				types.Fail(os.RemoveAll(filepath.Join(dir, folder)))
			}
			l, files := readTexts(t, dir, c.older)
			for f, file := range l.Sources { // Write would take longer, because it checks the code.
				types.Fail(os.WriteFile(strings.TrimSuffix(file, ".capnp")+source.Extension, types.Must(code.File(l.Request, f)), 0o666))
			}
			for _, file := range files {
				types.Fail(os.Remove(file))
			}
			l, _ = readTexts(t, dir, c.newer)
			notes, err := checkReplaced(l)
			if (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("got %v, want %q", err, c.refusal)
			}
			if got := strings.Join(notes, "\n"); (got == "") != (c.note == "") || !strings.Contains(got, c.note) {
				t.Errorf("the notes are %q, want %q", got, c.note)
			}
		})
	}
}

// readTexts writes the schemas of a case of TestReplaced, and reads them.
func readTexts(t *testing.T, dir string, texts []string) (_ *source.Load, files []string) {
	for _, text := range texts {
		name, rest, _ := strings.Cut(text, " ")
		if !strings.HasSuffix(name, ".capnp") {
			name, rest = "api/a.capnp", stateID+text
		}
		writeFiles(t, dir, map[string]string{name: rest})
		files = append(files, filepath.Join(dir, name))
	}
	l, err := source.Read(files, source.Options{CapnpGo: new(false)})
	if err != nil {
		t.Fatal(err)
	}
	return l, files
}
