package source

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/cmd/vatgen/internal/model"
	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// CapnpGo is the folder for the code of capnpc-go, beside the package for the schema.
const CapnpGo = "capnpgo"

// capnpGoImport matches the import of a package with the code of capnpc-go.
var capnpGoImport = regexp.MustCompile(`"([^"\s]+/` + CapnpGo + `)"`)

// wantsCapnpGo returns a function that reports whether the schemas of a folder get the code of capnpc-go. choice is Options.CapnpGo.
func (p *packages) wantsCapnpGo(choice *bool) func(dir string) bool {
	if choice != nil {
		return func(string) bool { return *choice }
	}
	imported := map[string]bool{}
	files, _ := filesIn(p.main.dir, ".go", isApart)
	for _, rel := range files {
		text, _ := os.ReadFile(filepath.Join(p.main.dir, rel))
		if bytes.Contains(text, []byte("/"+CapnpGo+`"`)) {
			for _, match := range capnpGoImport.FindAllSubmatch(text, -1) {
				imported[string(match[1])] = true
			}
		}
	}
	return func(dir string) bool {
		dir = filepath.Join(dir, CapnpGo)
		return imported[p.main.packagePath(dir)] || len(filesAt(dir, ".capnp.go")) > 0
	}
}

// chooseCapnpGo finds the schemas that get the code of capnpc-go: the wanted ones, and those whose types they use, unless they have such
// code already.
func (l *Load) chooseCapnpGo(wants func(dir string) bool) {
	l.capnpGo = map[string]bool{}
	seen := map[*model.Package]bool{}
	var choose func(*model.Package)
	choose = func(p *model.Package) {
		if seen[p] {
			return
		}
		seen[p] = true
		for _, f := range p.Files {
			file, m := l.fileOf(l.Request.Node(f.ID).Node)
			home := l.main.home(file)
			if m == l.main && !isCovered(home, file) && (l.requested[file] || !isCovered(filepath.Join(home, CapnpGo), file)) {
				l.capnpGo[file] = true
			}
		}
		for _, used := range l.Request.Uses(p) {
			choose(used)
		}
	}
	for f, file := range l.Sources {
		if home := l.main.home(file); !l.isForeign(file) && !isCovered(home, file) && wants(home) {
			choose(f.Package)
		}
	}
}

// withoutCapnpGo is the advice for code of capnpc-go that cannot be written.
const withoutCapnpGo = "Only programs on go-capnp need the code of capnpc-go: to do without it, remove the directory " + CapnpGo + ", and give -capnpgo=false"

// AddCapnpGo runs capnpc-go for the schemas that need its code, and adds the result to the files that Write writes. The module pins the
// version of capnpc-go.
func (l *Load) AddCapnpGo() error {
	folders := map[string][]string{}
	for _, file := range slices.Sorted(maps.Keys(l.capnpGo)) { // The first one gets RegisterSchema.
		dir := filepath.Join(l.main.home(file), CapnpGo)
		folders[dir] = append(folders[dir], file)
	}
	if len(folders) == 0 {
		return nil
	}
	temporary, err := os.MkdirTemp("", "vatgen")
	if err != nil {
		return err
	}
	defer os.RemoveAll(temporary)
	byPath := map[string]*model.File{}
	for _, f := range l.Request.Files { // The next compilation changes what pathOf returns.
		byPath[l.pathOf(f)] = f
	}
	for _, dir := range slices.Sorted(maps.Keys(folders)) { // capnpc-go mixes up packages of the same name in one request.
		req, err := l.annotated(temporary, folders[dir])
		if err != nil {
			return err
		}
		cmd := l.capnpGoCommand()
		cmd.Dir, cmd.Stdin = l.main.dir, bytes.NewReader(req)
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("capnpc-go cannot write %s: %s\n%s", shortened(dir), cmp.Or(strings.TrimSpace(string(out)), err.Error()), withoutCapnpGo)
		}
		for _, file := range folders[dir] {
			name := filepath.Base(file) + ".go"
			text, err := os.ReadFile(filepath.Join(temporary, name))
			if err != nil {
				return err
			}
			if err := l.add(filepath.Join(dir, buildable(name)), ".capnp.go", outputFile{file, text}, capnpGoMarks(byPath[file])...); err != nil {
				return err
			}
		}
	}
	return nil
}

// capnpGoCommand runs the version of capnpc-go that the module requires, from its vendor directory if it is there.
func (l *Load) capnpGoCommand() *exec.Cmd {
	const program = "capnproto.org/go/capnp/v3/capnpc-go"
	if l.modules.vendored(l.main, program) != "" {
		return exec.Command("go", "run", "-mod=vendor", program)
	}
	return exec.Command("go", "run", "-mod=readonly", program)
}

// capnpGoMarks returns texts that only capnpc-go's code for f has.
func capnpGoMarks(f *model.File) []string {
	marks := []string{fmt.Sprintf("\nconst schema_%x = ", f.ID)} // Only one file of a package has that.
	for _, n := range f.Nodes {
		marks = append(marks, fmt.Sprintf("_TypeID = %#x", n.Id()))
	}
	return marks
}

// annotated returns the request that makes capnpc-go write the code for files into a folder. Annotations tell it the package of each file.
func (l *Load) annotated(to string, files []string) (request []byte, err error) {
	defer types.Recover(&err)
	req := types.Must(l.compile(files...))
	for _, f := range types.Each(req.RequestedFiles()) {
		types.Fail(f.SetFilename(filepath.Join(to, filepath.Base(l.paths[f.Id()]))))
	}
	nodes := types.Must(req.Nodes())
	for i := range nodes.Len() {
		if n := nodes.At(i); n.Which() == schema.Node_Which_file {
			l.annotate(n)
		}
	}
	return req.Message().Marshal()
}

// annotate adds annotations to the node of a file that tell where capnpc-go's code for it is.
func (l *Load) annotate(n schema.Node) {
	file, m := l.fileOf(n)
	dir := m.home(file)
	importPath, name := "", CapnpGo
	switch given := model.Annotation(n, model.ImportAnnotation); {
	case isCovered(filepath.Join(dir, CapnpGo), file) || l.capnpGo[file]:
		importPath = m.packagePath(filepath.Join(dir, CapnpGo))
		l.dirs[importPath] = filepath.Join(dir, CapnpGo)
	case given != "":
		return
	default:
		importPath = m.packagePath(dir)
		name = cmp.Or(handwritten(dir).Name, packageName(importPath))
	}
	all := types.Must(n.NewAnnotations(2)) // capnpc-go reads no others of a file.
	all.At(0).SetId(model.PackageAnnotation)
	types.Fail(types.Must(all.At(0).NewValue()).SetText(name))
	all.At(1).SetId(model.ImportAnnotation)
	types.Fail(types.Must(all.At(1).NewValue()).SetText(importPath))
}
