package schematext

// The tests of package dynamic check that a written schema converts the same values as its original, and use damaged schemas.

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3/schemas"

	"github.com/vatwork/vatwork/internal/types"
	"github.com/vatwork/vatwork/vat/names/namesapi"
)

// TestFile compiles the output of File.
func TestFile(t *testing.T) {
	registry := &schemas.Registry{}
	namesapi.RegisterSchema(registry)
	text, err := File(&types.Nodes{Fetch: registry.Find}, []types.Branded{{ID: namesapi.Directory_TypeID}})
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"  withdraw @6 (name :Text) -> ();", "enum Role ", "  holder @2 :Text;"} {
		if !strings.Contains(text, want) {
			t.Errorf("the file has no line %q:\n%s", want, text)
		}
	}
	tool, err := exec.LookPath("capnp")
	if err != nil {
		t.Skip("needs the schema compiler: apt install capnproto")
	}
	file := filepath.Join(t.TempDir(), "x.capnp")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(tool, "compile", "-o-", file).CombinedOutput(); err != nil {
		t.Errorf("capnp refuses it: %v\n%.500s\n%s", err, out, text)
	}
}
