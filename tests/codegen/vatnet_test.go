package codegen

import (
	"os"
	"testing"

	"github.com/vatwork/vatwork/compiler"
	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// TestSchemaForAll checks that the schema in package transport is the one that package vatnet is generated
// from, and compiles without a file of any language.
func TestSchemaForAll(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile("../../" + name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	if read("internal/base/vatnet/vatnet.capnp") != read("transport/vatnet.capnp")+read("internal/base/vatnet/go.annotations") {
		t.Error("internal/base/vatnet/vatnet.capnp is not what go generate makes of transport/vatnet.capnp")
	}
	result, err := compiler.Config{}.Compile("../../transport/vatnet.capnp")
	if err != nil {
		t.Fatal(err)
	}
	if imports := types.Must(types.Must(result.Request.RequestedFiles()).At(0).Imports()); imports.Len() > 0 {
		t.Errorf("transport/vatnet.capnp imports %v", imports)
	}
}
