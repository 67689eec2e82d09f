package source

import (
	"bytes"
	"cmp"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/cmd/vatgen/internal/model"
	"github.com/vatwork/vatwork/internal/schema/types"
)

// CapnpGo is the folder for the code of capnpc-go, beside the package for the schema.
const CapnpGo = "capnpgo"

// WriteCapnpGo runs capnpc-go for the same schemas, except where the code of capnpc-go is a separate package already. The module pins
// the version of capnpc-go.
func (l *Load) WriteCapnpGo() error {
	folders := map[string][]string{}
	for _, file := range l.Sources {
		if dir := l.main.home(file); !l.isForeign(file) && !isCovered(dir, file) {
			folders[dir] = append(folders[dir], file)
		}
	}
	for dir, files := range folders { // capnpc-go mixes up packages of the same name in one request.
		slices.Sort(files) // The first one gets RegisterSchema.
		req, err := l.annotated(dir, files)
		if err != nil {
			return err
		}
		cmd := exec.Command("go", "run", "-mod=readonly", "capnproto.org/go/capnp/v3/capnpc-go")
		cmd.Dir, cmd.Stdin = l.main.dir, bytes.NewReader(req)
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("capnpc-go cannot write its code for %s, which only programs on go-capnp need: leave it out by -capnpgo=false\n%s",
				dir, strings.TrimSpace(string(out)))
		}
	}
	for f, file := range l.Sources {
		written := filepath.Join(l.main.home(file), CapnpGo, filepath.Base(file)+".go")
		marks := []string{fmt.Sprintf("\nconst schema_%x = ", f.ID)} // Only one file of a package has that.
		for _, n := range f.Nodes {
			marks = append(marks, fmt.Sprintf("_TypeID = %#x\n", n.Id()))
		}
		if err := removeRenamed(written, ".capnp.go", marks...); err != nil {
			return err
		}
	}
	return nil
}

// annotated returns the request for the files of a folder. Annotations tell capnpc-go where its code for each file is.
func (l *Load) annotated(dir string, files []string) (request []byte, err error) {
	defer types.Recover(&err)
	req := types.Must(l.compile(files...))
	for _, f := range types.Each(req.RequestedFiles()) {
		types.Fail(f.SetFilename(filepath.Join(dir, CapnpGo, filepath.Base(l.paths[f.Id()]))))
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
	case isCovered(filepath.Join(dir, CapnpGo), file) || l.requested[file] && !isCovered(dir, file):
		importPath = m.packagePath(filepath.Join(dir, CapnpGo))
	case given != "":
		return
	default:
		importPath = m.packagePath(dir)
		found, _ := packageIn(dir)
		name = cmp.Or(found, packageName(importPath))
	}
	all := types.Must(n.NewAnnotations(2)) // capnpc-go reads no others of a file.
	all.At(0).SetId(model.PackageAnnotation)
	types.Fail(types.Must(all.At(0).NewValue()).SetText(name))
	all.At(1).SetId(model.ImportAnnotation)
	types.Fail(types.Must(all.At(1).NewValue()).SetText(importPath))
}
