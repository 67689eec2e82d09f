package main

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/cmd/vatgen/internal/model"
	"github.com/vatwork/vatwork/cmd/vatgen/internal/source"
)

var others = flag.String("schemas", "", "a folder with schemas of others, for TestOtherSchemas")

// echo reads messages with a struct, and writes them again.
const echo = `package main

import (
	"bytes"
	"fmt"
	"io"
	"os"

	"capnproto.org/go/capnp/v3"
	"github.com/vatwork/vatwork/vat/ref"
%s)

var structs = map[string]func() ref.Struct{
%s}

func main() {
	in := capnp.NewDecoder(os.Stdin)
	for {
		msg, err := in.Decode()
		if err == io.EOF {
			return
		}
		check(err)
		data, err := msg.Marshal()
		check(err)
		x := structs[os.Args[1]]()
		check(ref.Unmarshal(data, x))
		again, err := ref.Marshal(x)
		check(err)
		_, err = io.Copy(os.Stdout, bytes.NewReader(again))
		check(err)
	}
}

func check(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
`

// TestOtherSchemas generates the code for all schemas in a folder, and compiles it. It reads random messages of each struct, and writes
// them again: the command capnp must find no difference.
func TestOtherSchemas(t *testing.T) {
	if *others == "" {
		t.Skip("no -schemas")
	}
	dir := newModule(t, nil)
	if err := os.CopyFS(dir, os.DirFS(*others)); err != nil {
		t.Fatal(err)
	}
	var files []string
	if err := filepath.WalkDir(dir, func(file string, _ fs.DirEntry, err error) error {
		if filepath.Ext(file) == ".capnp" {
			files = append(files, file)
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	if err := run(files); err != nil {
		t.Fatal(err)
	}
	l, err := source.Read(files, source.Options{})
	if err != nil {
		t.Fatal(err)
	}
	imports, structs := "", ""
	for f, file := range l.Sources {
		name := fmt.Sprintf("p%x", f.ID)
		line := ""
		for _, n := range f.Nodes {
			if isStruct(n) {
				args := ""
				if len(n.Params) > 0 {
					args = "[" + strings.TrimSuffix(strings.Repeat("ref.Any, ", len(n.Params)), ", ") + "]"
				}
				line += fmt.Sprintf("%q: func() ref.Struct { return new(%s.%s%s) },\n", file+":"+n.Title, name, n.Name, args)
			}
		}
		if line != "" {
			imports, structs = imports+fmt.Sprintf("%s %q\n", name, f.Package.Path), structs+line
		}
	}
	writeFiles(t, dir, map[string]string{"echo/main.go": fmt.Sprintf(echo, imports, structs)})
	runGo(t, dir, "vet", "./...")
	runGo(t, dir, "build", "-o", "echo.exe", "./echo")
	m := newSampler(l.Request)
	for f, file := range l.Sources {
		for _, n := range f.Nodes {
			if isStruct(n) {
				t.Run(f.Name+":"+n.Title, func(t *testing.T) { compare(t, dir, file, n, m) })
			}
		}
	}
}

func compare(t *testing.T, dir, file string, n *model.Node, m *sampler) {
	var before bytes.Buffer
	out := capnp.NewEncoder(&before)
	for range 20 {
		msg := m.message(n)
		if msg == nil {
			t.Skip("its default has the same struct in it, and so on")
		}
		if err := out.Encode(msg); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.Command(filepath.Join(dir, "echo.exe"), file+":"+n.Title)
	cmd.Stdin = bytes.NewReader(before.Bytes())
	after, err := cmd.Output()
	if err != nil {
		t.Fatal(err, string(err.(*exec.ExitError).Stderr))
	}
	for _, format := range []string{"text", "canonical"} {
		x, err := convert(dir, before.Bytes(), format, file, n.Title)
		if err != nil {
			t.Logf("capnp has no %s of this: %v", format, err)
			continue
		}
		y, err := convert(dir, after, format, file, n.Title)
		if err != nil {
			t.Fatal(err)
		}
		if x != y {
			at := 0
			for at < min(len(x), len(y)) && x[at] == y[at] {
				at++
			}
			t.Errorf("%s differs behind %q:\nbefore: %.100q\nafter:  %.100q", format, x[max(0, at-300):at], x[at:], y[at:])
		}
	}
}

// convert returns messages in another format of the command capnp.
func convert(dir string, data []byte, format, file, name string) (string, error) {
	args := []string{"convert", "--quiet", "--short", "--no-standard-import", "-I" + dir, "-I../../compiler/std"}
	cmd := exec.Command("capnp", append(args, "binary:"+format, file, name)...)
	cmd.Stdin = bytes.NewReader(data)
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = errors.New(string(exit.Stderr))
	}
	return string(out), err
}
