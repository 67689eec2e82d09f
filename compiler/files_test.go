package compiler

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// TestSavedForms compiles schemas as editors save them. All have the same meaning and the same doc comments.
func TestSavedForms(t *testing.T) {
	for _, file := range []string{"testdata/everything.capnp", "testdata/newer.capnp"} {
		text := string(types.Must(os.ReadFile(file)))
		windows := strings.ReplaceAll(text, "\n", "\r\n")
		meaning := func(text string) string {
			result, err := compileText(text)
			if err != nil {
				return err.Error()
			}
			for _, info := range types.Each(result.Request.SourceInfo()) {
				if strings.Contains(types.Must(info.DocComment()), "\r") {
					return "a doc comment has a carriage return"
				}
			}
			return fmt.Sprint(partsOf(result.Request, false))
		}
		for name, saved := range map[string]string{
			"Windows": windows, "old Macs": strings.ReplaceAll(text, "\n", "\r"), "a byte order mark": "\ufeff" + windows,
			"tabs":       strings.NewReplacer("\n    ", "\n\t\t", " @", "\t@", " :", "\t:").Replace(text),
			"UTF-16":     types.Must(unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(windows)),
			"UTF-16, BE": types.Must(unicode.UTF16(unicode.BigEndian, unicode.UseBOM).NewEncoder().String(text)),
		} {
			if got := meaning(saved); got != meaning(text) {
				t.Errorf("%s, %s: %.300s", file, name, got)
			}
		}
		for _, order := range []unicode.Endianness{unicode.LittleEndian, unicode.BigEndian} {
			if got := meaning(types.Must(unicode.UTF16(order, unicode.IgnoreBOM).NewEncoder().String(text))); !strings.Contains(got, "save it as UTF-8") {
				t.Errorf("%s in UTF-16 without a byte order mark: %.300s", file, got)
			}
		}
	}
}

func TestImports(t *testing.T) {
	const b, useB = "@0xe5d4c3b2a1908f0b; struct B {}", `struct A { b @0 :import "%s".B; }`
	ownGo := string(types.Must(fs.ReadFile(StandardFiles(), "go.capnp")))
	for _, c := range []struct {
		name, text string
		files      map[string]string
		want       string // the files of the request, or a part of the error
	}{
		{"beside it", fmt.Sprintf(useB, "b.capnp"), map[string]string{"src/b.capnp": b}, "src/a.capnp src/b.capnp"},
		{"from the first folder that has it", fmt.Sprintf(useB, "/x/b.capnp"), map[string]string{"one/x": "", "two/x/b.capnp": b}, "src/a.capnp x/b.capnp"},
		{"by two paths", fmt.Sprintf(useB, "/b.capnp") + `using B = import "../one/b.capnp";`, map[string]string{"one/b.capnp": b}, "one/b.capnp src/a.capnp"},
		{"in a circle", fmt.Sprintf(useB, "b.capnp"), map[string]string{"src/b.capnp": `@0xe5d4c3b2a1908f0b; struct B { a @0 :import "a.capnp".A; }`},
			"src/a.capnp src/b.capnp"},
		{"what Locate finds, and beside that", fmt.Sprintf(useB, "/far/c.capnp"), map[string]string{
			"located/c.capnp": `@0xe5d4c3b2a1908f0c; using import "b.capnp".B;`, "located/b.capnp": b}, "far/b.capnp src/a.capnp"},
		{"a copy of a standard file", `$import "go.capnp".package("a"); interface A { a @0 () -> stream; }`, map[string]string{"src/go.capnp": ownGo},
			"capnp/c++.capnp capnp/stream.capnp src/a.capnp src/go.capnp"},
		{"a mistake that is not in use", fmt.Sprintf(useB, "b.capnp"), map[string]string{"src/b.capnp": b + "struct C { c @1 :X; }"}, "src/a.capnp src/b.capnp"},
		{"a mistake that is in use", fmt.Sprintf(useB, "b.capnp"), map[string]string{"src/b.capnp": "@0xe5d4c3b2a1908f0b; struct B { c @0 :X; }"},
			"b.capnp:1:39: X is not declared"},
		{"two copies", fmt.Sprintf(useB, "b.capnp") + `using C = import "c.capnp";`, map[string]string{"src/b.capnp": b, "src/c.capnp": b}, "has the same id"},
		{"a folder", fmt.Sprintf(useB, "b"), map[string]string{"src/b/b.capnp": b}, `cannot import "b"`},
		{"above the current folder", fmt.Sprintf(useB, "../../b.capnp"), nil, "outside of the directory"},
		{"the advice of Locate", fmt.Sprintf(useB, "/b.capnp"), nil, `cannot import "/b.capnp": ask a friend`},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			write := func(name, text string) {
				types.Fail(errors.Join(os.MkdirAll(filepath.Dir(name), 0o777), os.WriteFile(name, []byte(text), 0o666)))
			}
			write("src/a.capnp", header+c.text)
			for name, text := range c.files {
				write(name, text)
			}
			result, err := Config{Imports: []string{"one", "two"}, Locate: func(path string) (string, error) {
				if name, ok := strings.CutPrefix(path, "/far/"); ok {
					return filepath.Join("located", name), nil
				}
				return "", errors.New("ask a friend")
			}}.Compile("src/a.capnp")
			if err != nil {
				if strings.HasSuffix(c.want, ".capnp") || !strings.Contains(err.Error(), c.want) {
					t.Errorf("got %v, want %s", err, c.want)
				}
				return
			}
			var files []string
			for _, n := range types.Each(result.Request.Nodes()) {
				if name := types.Must(n.DisplayName()); !strings.Contains(name, ":") {
					files = append(files, name)
				}
			}
			if slices.Sort(files); strings.Join(files, " ") != c.want {
				t.Errorf("the request has %s, want %s", files, c.want)
			}
		})
	}
}

// TestLinks imports a file by two names.
func TestLinks(t *testing.T) {
	for name, link := range map[string]func(string, string) error{"hard": os.Link, "symbolic": os.Symlink} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			types.Fail(os.WriteFile("a.capnp", []byte(header+`struct A { b @0 :import "b.capnp".B; c @1 :import "c.capnp".B; }`), 0o666))
			types.Fail(os.WriteFile("b.capnp", []byte("@0xe5d4c3b2a1908f0b; struct B {}"), 0o666))
			if err := link("b.capnp", "c.capnp"); err != nil {
				t.Skip(err)
			}
			if _, err := (Config{}).Compile("a.capnp"); err != nil {
				t.Error(err)
			}
		})
	}
}

// TestEmbeddedList embeds a message whose root is a list, where a struct belongs.
func TestEmbeddedList(t *testing.T) {
	t.Chdir(t.TempDir())
	types.Fail(os.WriteFile("a.capnp", []byte(header+`struct A {} const a :A = embed "list.bin";`), 0o666))
	types.Fail(os.WriteFile("list.bin", []byte("\x00\x00\x00\x00\x02\x00\x00\x00"+"\x01\x00\x00\x00\x42\x00\x00\x00"+"8 bytes."), 0o666))
	if _, err := (Config{}).Compile("a.capnp"); err == nil || !strings.Contains(err.Error(), "its root is no struct") {
		t.Errorf("got %v, want an error about the root", err)
	}
}

// TestStandardFilesAreCopies compiles each standard file, and compares it with that of go-capnp.
func TestStandardFilesAreCopies(t *testing.T) {
	module := bytes.TrimSpace(types.Must(exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "capnproto.org/go/capnp/v3").Output()))
	for _, file := range schemasIn(t, "std") {
		name := strings.TrimPrefix(filepath.ToSlash(file), "std/")
		if result, err := (Config{}).Compile("/" + name); err != nil || len(result.Paths) > 0 {
			t.Errorf("%s: %v, or it needs a file of this machine", name, err)
		}
		original, _ := os.ReadFile(filepath.Join(string(module), file))
		if !bytes.Equal(original, types.Must(fs.ReadFile(StandardFiles(), name))) && name != "rust.capnp" && name != "capnp/java.capnp" {
			t.Errorf("%s differs from the file in %s: copy it again", file, module)
		}
	}
}
