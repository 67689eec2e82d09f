package schematext

// The tests of package dynamic check that a written schema converts the same values as its original, and use damaged schemas.

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3/schemas"

	"github.com/vatwork/vatwork/compiler"
	"github.com/vatwork/vatwork/internal/api/directoryapi"
	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// TestFile compiles the output of File.
func TestFile(t *testing.T) {
	registry := &schemas.Registry{}
	directoryapi.RegisterSchema(registry)
	text, err := File(&types.Nodes{Fetch: registry.Find}, []types.Branded{{ID: directoryapi.DirectoryMethods(nil, nil)[0].InterfaceID}})
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"  withdraw @6 (name :Text) -> ();", "enum Role ", "  holder @2 :Text;"} {
		if !strings.Contains(text, want) {
			t.Errorf("the file has no line %q:\n%s", want, text)
		}
	}
	file := filepath.Join(t.TempDir(), "x.capnp")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := (compiler.Config{}).Compile(file); err != nil {
		t.Errorf("it does not compile: %v\n%s", err, text)
	}
}
