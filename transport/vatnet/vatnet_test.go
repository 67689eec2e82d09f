package vatnet

import (
	"os"
	"testing"

	"github.com/vatwork/vatwork/compiler"
	"github.com/vatwork/vatwork/internal/schema/types"
)

// TestSchemaForAll checks that the schema in package transport is the one that this package is generated
// from, and compiles without a file of any language.
func TestSchemaForAll(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	if read("vatnet.capnp") != read("../vatnet.capnp")+read("go.annotations") {
		t.Error("vatnet.capnp is not what go generate makes of ../vatnet.capnp")
	}
	result, err := compiler.Config{}.Compile("../vatnet.capnp")
	if err != nil {
		t.Fatal(err)
	}
	if imports := types.Must(types.Must(result.Request.RequestedFiles()).At(0).Imports()); imports.Len() > 0 {
		t.Errorf("../vatnet.capnp imports %v", imports)
	}
}
