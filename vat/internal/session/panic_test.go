package session

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/internal/testutil/mutant"
)

var injectPanics = flag.Bool("panics", false, "have turns panic at random statements")

// arm makes the vat panic after the given number of statements. It is nil unless TestPanics has
// built the test. disarm reports whether the vat has not panicked.
var (
	arm    func(statements int)
	disarm func() bool
)

// TestPanics builds this test with a call before each statement of the vat. That call may panic.
// With this build it runs TestEachStatement, and random worlds in which one turn panics.
func TestPanics(t *testing.T) {
	if !*injectPanics {
		t.Skip("takes a while: see -panics")
	}
	files := map[string]string{
		"../graph/step.go":  "package graph\nvar Step = func() {}\nfunc countStatement() { Step() }\n",
		"provision/step.go": "package provision\nimport \"github.com/vatwork/vatwork/vat/internal/graph\"\nfunc countStatement() { graph.Step() }\n",
		"step.go":           "package session\nimport \"github.com/vatwork/vatwork/vat/internal/graph\"\nfunc countStatement() { graph.Step() }\n",
		"step_test.go": `package session
import "github.com/vatwork/vatwork/vat/internal/graph"
func init() {
	left := -1
	graph.Step = func() {
		if left--; left == 0 { panic("on purpose") }
	}
	arm = func(n int) { left = n }
	disarm = func() bool { unused := left > 0; left = -1; return unused }
}`,
	}
	for _, dir := range []string{".", "provision", "../graph"} {
		names, err := filepath.Glob(dir + "/*.go")
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range names {
			if !strings.HasSuffix(name, "_test.go") && name != "turn.go" {
				files[name] = withSteps(t, mutant.Read(t, name))
			}
		}
	}
	test := mutant.Build(t, files)
	out, err := exec.Command(test, "-test.run", "^TestRandom$/panics|^TestEachStatement$", "-test.v",
		"-runs", fmt.Sprint(*runs), "-first", fmt.Sprint(*first), "-traced", fmt.Sprint(*traced)).CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Error(err)
	}
}

// withSteps puts a call of countStatement before each statement.
func withSteps(t *testing.T, source string) string {
	t.Helper()
	set := token.NewFileSet()
	file, err := parser.ParseFile(set, "", source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	at := map[int]bool{}
	ast.Inspect(file, func(n ast.Node) bool {
		var list []ast.Stmt
		switch n := n.(type) {
		case *ast.BlockStmt:
			list = n.List
		case *ast.CaseClause:
			list = n.Body
		}
		for _, s := range list {
			if _, isCase := s.(*ast.CaseClause); !isCase {
				at[set.Position(s.Pos()).Offset] = true
			}
		}
		return true
	})
	for _, i := range slices.Backward(slices.Sorted(maps.Keys(at))) {
		source = source[:i] + "countStatement(); " + source[i:]
	}
	return source
}
