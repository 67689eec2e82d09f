package starter

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/mod/modfile"
	"golang.org/x/mod/module"

	"github.com/vatwork/vatwork/cmd/vatgen/internal/source"
	"github.com/vatwork/vatwork/internal/base/schema/syntax"
)

// A Program is the name of an example that can be written. Each has one schema, counter.capnp.
type Program string

const (
	Durable Program = "starter" // a durable counter
	Actor   Program = "counter" // an actor that three nodes hand off
)

// dirIn returns the program's directory in a copy of Vatwork's source.
func (p Program) dirIn(vatwork string) string { return filepath.Join(vatwork, "examples", string(p)) }

// Check returns an error unless dir is missing, or has no Go files or schemas. Those would clash with the program's, even
// under other names.
func Check(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, e := range entries {
		if isSource(e.Name()) {
			return fmt.Errorf("%s exists, so nothing was written: name a directory without Go files and schemas, as in \"vatgen init %s\"",
				filepath.Join(dir, e.Name()), filepath.Join(dir, "counter"))
		}
	}
	return nil
}

// isSource reports whether a file is Go code or a schema. Editors leave hidden files.
func isSource(name string) bool {
	extension := strings.ToLower(filepath.Ext(name))
	return name[0] != '.' && (extension == ".go" || extension == ".capnp")
}

// Write writes a program into dir, which has passed Check, and adds Vatwork to its module. It calls generate for the schema's code.
// After an error, it removes the files that it has created. It returns their names.
func Write(dir string, program Program, from Vatwork, generate func(schema string) error) (created []string, err error) {
	if dir, err = filepath.Abs(dir); err != nil {
		return nil, err
	}
	project := projectName(dir)
	files, err := render(program, from, project)
	if err != nil {
		return nil, err
	}
	if !exists(filepath.Join(dir, ".gitignore")) {
		files[".gitignore"] = "# Nodes keep their private keys and their objects here.\n/data/\n"
	}
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			for _, name := range created {
				_ = os.Remove(filepath.Join(dir, name))
			}
		}
	}()
	goMod, err := goCommand(dir, "env", "GOMOD")
	if err != nil {
		return nil, err
	}
	if goMod == os.DevNull || goMod == "" {
		if _, err := goCommand(dir, "mod", "init", "example.com/"+project); err != nil {
			return nil, err
		}
		goMod, created = filepath.Join(dir, "go.mod"), append(created, "go.mod")
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		f, err := os.OpenFile(filepath.Join(dir, name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
		if err != nil {
			return created, err
		}
		created = append(created, name)
		_, err = f.WriteString(files[name])
		if err := errors.Join(err, f.Close()); err != nil {
			return created, err
		}
	}
	if err := generate(filepath.Join(dir, "counter.capnp")); err != nil {
		return created, err
	}
	created = append(created, "counter"+source.Extension)
	slices.Sort(created)
	return created, require(goMod, from)
}

var notInName = regexp.MustCompile(`[^a-z0-9]+`)

// projectName turns a directory's name into one that is valid for a cluster, a store and a module.
func projectName(dir string) string {
	name := strings.Trim(notInName.ReplaceAllString(strings.ToLower(filepath.Base(dir)), "-"), "-")
	name = strings.TrimRight(name[:min(len(name), 40)], "-")
	// "go build" names the executable after the module, so that can't be "data", or a version such as "v2".
	if _, major, _ := module.SplitPathVersion("example.com/" + name); major != "" || name == "data" || module.CheckPath("example.com/"+name) != nil {
		return strings.TrimPrefix(name+"-counter", "-")
	}
	return name
}

var schemaID = regexp.MustCompile(`^@0x[0-9a-f]+`)

// render returns the example's handwritten files by name, with the project's name and a new schema ID.
func render(program Program, from Vatwork, project string) (map[string]string, error) {
	dir := program.dirIn(from.Dir)
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	// Unrelated projects often have the same directory name, such as "server", but must not share a cluster or a store.
	unique := project + "-" + strings.ToLower(rand.Text()[:6])
	name := string(program)
	rename := strings.NewReplacer(
		`const project = "`+name+`"`, `const project = "`+unique+`"`,
		"// Command "+name, "// Command "+project,
		"usage: "+name, "usage: "+project,
		"\r\n", "\n") // Git for Windows changes line ends.
	files := map[string]string{}
	for _, e := range entries {
		if !isSource(e.Name()) || strings.HasSuffix(e.Name(), source.Extension) {
			continue
		}
		text, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			return nil, err
		}
		if strings.Contains(string(text), `"`+modulePath+"/internal/") { // It tests Vatwork itself, and other modules can't build it.
			continue
		}
		files[e.Name()] = schemaID.ReplaceAllLiteralString(rename.Replace(string(text)), fmt.Sprint(syntax.NewID()))
	}
	return files, nil
}

// require adds Vatwork's tools to a go.mod file, and Vatwork itself unless the file has chosen a version.
func require(goMod string, from Vatwork) error {
	text, err := os.ReadFile(goMod)
	if err != nil {
		return err
	}
	mod, err := modfile.Parse(goMod, text, nil)
	if err != nil {
		return err
	}
	args := []string{"mod", "edit", "-tool=" + modulePath + "/cmd/vatgen", "-tool=" + modulePath + "/cmd/vatnode"}
	isChosen := mod.Module.Mod.Path == modulePath ||
		slices.ContainsFunc(mod.Require, func(r *modfile.Require) bool { return r.Mod.Path == modulePath }) ||
		slices.ContainsFunc(mod.Replace, func(r *modfile.Replace) bool { return r.Old.Path == modulePath })
	if !isChosen {
		args = append(args, "-require="+modulePath+"@"+cmp.Or(from.Version, "v0.0.0"))
		if from.Version == "" {
			args = append(args, "-replace="+modulePath+"="+from.Dir)
		}
	}
	_, err = goCommand(filepath.Dir(goMod), args...)
	return err
}
