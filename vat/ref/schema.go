package ref

import (
	"compress/zlib"
	"encoding/base64"
	"strings"
	"sync"

	"capnproto.org/go/capnp/v3/schemas"
)

// RegisterSchema adds the schema of generated code: a CodeGeneratorRequest that is packed, compressed, and encoded as text.
func RegisterSchema(to *schemas.Registry, schema string) {
	s, err := readSchema(schema)
	if err != nil {
		panic("ref: the schema in generated code is damaged: " + err.Error())
	}
	_ = to.Register(s) // An error means that it is there already.
	if all, found := collecting.Load(to); found {
		all := all.(*[][]byte)
		*all = append(*all, s.Bytes)
	}
}

func readSchema(text string) (*schemas.Schema, error) {
	z, err := zlib.NewReader(base64.NewDecoder(base64.StdEncoding, strings.NewReader(text)))
	if err != nil {
		return nil, err
	}
	root, err := readGenerated(z)
	if err != nil {
		return nil, err
	}
	nodes, err := root.Struct().Ptr(0)
	if err != nil {
		return nil, err
	}
	s := &schemas.Schema{}
	for i := range nodes.List().Len() {
		s.Nodes = append(s.Nodes, nodes.List().Struct(i).Uint64(0))
	}
	s.Bytes, err = root.Message().Marshal()
	return s, err
}

// collecting maps a registry to the schemas that are added to it, because a registry cannot list its schemas.
var collecting sync.Map

// CollectSchemas calls register, which vatgen has generated, and returns the schemas that it adds: CodeGeneratorRequests, beginning with
// that of its own package.
func CollectSchemas(to *schemas.Registry, register func(*schemas.Registry)) (all [][]byte) {
	collecting.Store(to, &all)
	defer collecting.Delete(to)
	register(to)
	return all
}
