package source

import (
	"compress/zlib"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/cmd/vatgen/internal/model"
	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// embeddedSchema matches the constant in which generated code has the schemas of its package.
var embeddedSchema = regexp.MustCompile("\nconst capnp_schema_? = `([^`]*)`")

// Replaced returns two versions of the schemas: as the code that Write is going to replace has them, and as they are now. The error
// lists the files whose schemas can't be read, as after a merge conflict.
func (l *Load) Replaced() (before, now *Version, err error) {
	before, now = &Version{Schemas: map[string]*Schema{}}, &Version{Schemas: map[string]*Schema{}}
	dirs := map[string]bool{}
	for _, f := range l.Request.Files { // A type may have moved to an imported file.
		now.Schemas[shortened(l.pathOf(f))] = &Schema{Text: textOf(l.pathOf(f)), Request: l.Request, Nodes: f.Nodes}
		if file := l.Sources[f]; file != "" {
			dirs[l.folder(file)] = true
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(dirs)) {
		for _, file := range filesAt(dir, Extension) {
			if failure := l.addEmbedded(before, file); failure != nil {
				err = errors.Join(err, fmt.Errorf("%s: %w", shortened(file), failure))
			}
		}
	}
	return before, now, err
}

// addEmbedded adds the schemas in a generated file to v.
func (l *Load) addEmbedded(v *Version, file string) (err error) {
	defer types.Recover(&err)
	for _, found := range embeddedSchema.FindAllSubmatch(types.Must(os.ReadFile(file)), -1) {
		z := types.Must(zlib.NewReader(base64.NewDecoder(base64.StdEncoding, strings.NewReader(string(found[1])))))
		msg := types.Must(capnp.NewPackedDecoder(z).Decode())
		msg.ResetReadLimit(math.MaxUint64)
		req, isOwn := l.withImports(types.Must(types.Must(schema.ReadRootCodeGeneratorRequest(msg)).Nodes()))
		unwritten := &model.Package{Problem: "no code is written"}
		r := types.Must(model.Read(req, func(schema.Node) (*model.Package, error) { return unwritten, nil }))
		for _, f := range r.Files {
			if isOwn[f.ID] {
				v.Schemas[l.today(f, filepath.Dir(file))] = &Schema{Request: r, Nodes: f.Nodes}
			}
		}
	}
	return nil
}

// today returns the path of an older schema whose code is in dir. It may have got another name or another ID since.
func (l *Load) today(older *model.File, dir string) string {
	path := filepath.Join(dir, older.Name)
	for f, file := range l.Sources {
		if l.folder(file) == dir && f.ID == older.ID {
			return shortened(file)
		} else if l.folder(file) == dir && f.Name == older.Name {
			path = file
		}
	}
	return shortened(path)
}

// withImports returns a request with the nodes of a package, and their IDs. Generated code lacks the imported schemas, so it takes
// today's.
func (l *Load) withImports(own schema.Node_List) (req schema.CodeGeneratorRequest, isOwn map[uint64]bool) {
	var nodes []schema.Node
	isOwn = map[uint64]bool{}
	for i := range own.Len() {
		nodes, isOwn[own.At(i).Id()] = append(nodes, own.At(i)), true
	}
	for _, f := range l.Request.Files {
		for _, n := range append([]*model.Node{l.Request.Node(f.ID)}, f.Nodes...) {
			if !isOwn[f.ID] && !isOwn[n.Id()] { // A type may have moved there.
				nodes = append(nodes, n.Node)
			}
		}
	}
	_, seg := capnp.NewSingleSegmentMessage(nil)
	req = types.Must(schema.NewRootCodeGeneratorRequest(seg))
	copies := types.Must(req.NewNodes(int32(len(nodes))))
	for i, n := range nodes {
		types.Fail(copies.Set(i, n))
	}
	return req, isOwn
}
