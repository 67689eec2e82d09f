package code

import (
	"bytes"
	"compress/zlib"
	"encoding/base64"
	"strings"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// registerSchema writes the function that adds the schemas of the package, and of the packages that it imports, to a registry.
func (w *file) registerSchema() {
	name := "capnp_schema"
	if w.pkg.HasType("Capnp") { // Its method schema would have a variable of that name.
		name += "_"
	}
	w.p("// RegisterSchema registers the schema. Pass it to vatwork.WithSchema.")
	w.p("func RegisterSchema(to *%s) {", w.lib("schemas.Registry"))
	w.p("%s(to, %s)", w.lib("ref.RegisterSchema"), name)
	for _, p := range w.Uses(w.pkg) {
		w.p("%s(to)", w.in(p, "RegisterSchema"))
	}
	w.p("}\n\nconst %s = `", name)
	text := base64.StdEncoding.EncodeToString(w.compressed())
	for len(text) > 0 {
		n := min(len(text), 120)
		w.p("%s", text[:n])
		text = text[n:]
	}
	w.p("`")
}

// compressed returns the nodes of the package as a CodeGeneratorRequest.
func (w *file) compressed() []byte {
	var nodes []schema.Node
	var names []string // the names of their files
	for _, f := range w.pkg.Files {
		nodes, names = append(nodes, w.Node(f.ID).Node), append(names, f.Name)
		for _, n := range f.Nodes {
			nodes, names = append(nodes, n.Node), append(names, f.Name)
		}
	}
	msg, seg := capnp.NewSingleSegmentMessage(nil)
	copies := types.Must(types.Must(schema.NewRootCodeGeneratorRequest(seg)).NewNodes(int32(len(nodes))))
	for i, n := range nodes {
		types.Fail(copies.Set(i, n))
		rename(copies.At(i), names[i])
	}
	var b bytes.Buffer
	z, _ := zlib.NewWriterLevel(&b, zlib.BestCompression)
	types.Fail(capnp.NewPackedEncoder(z).Encode(msg))
	types.Fail(z.Close())
	return b.Bytes()
}

// rename removes the folder of the file from the name of a node, so the code does not depend on where it was generated.
func rename(n schema.Node, file string) {
	whole := types.Must(n.DisplayName())
	name := file
	if _, inFile, ok := strings.Cut(whole[strings.LastIndex(whole, "/")+1:], ":"); ok {
		name += ":" + inFile
	}
	short := len(whole) - int(n.DisplayNamePrefixLength())
	n.SetDisplayNamePrefixLength(uint32(len(name) - min(short, len(name))))
	types.Fail(n.SetDisplayName(name))
}
