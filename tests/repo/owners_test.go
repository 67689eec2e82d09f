package repo

import (
	"go/ast"
	"slices"
	"strings"
	"testing"
)

// These tests keep each classification in the file that owns it.

// eachNode calls f for the syntax of all files in a directory or below it, except for tests.
func eachNode(t *testing.T, dir string, f func(source, ast.Node)) {
	for _, s := range sources(t) {
		if !s.test() && !s.generated && strings.HasPrefix(s.path, dir) {
			ast.Inspect(s.file, func(n ast.Node) bool { f(s, n); return true })
		}
	}
}

func TestWorkForms(t *testing.T) {
	found := 0
	eachNode(t, engineDir+"/", func(s source, n ast.Node) {
		assertion, ok := n.(*ast.TypeAssertExpr)
		if !ok || !strings.EqualFold(lastName(assertion.X), "work") {
			return
		}
		if found++; s.base() != "work.go" {
			t.Errorf("%s:%d tells the forms of a mailbox's work apart: use a function of work.go", s.path, s.line(n.Pos()))
		}
	})
	if found == 0 {
		t.Error("work.go has no type assertion that this test recognizes")
	}
}

func lastName(x ast.Expr) string {
	switch x := x.(type) {
	case *ast.Ident:
		return x.Name
	case *ast.SelectorExpr:
		return x.Sel.Name
	}
	return ""
}

func TestPeerRelation(t *testing.T) {
	owners := []string{"vat/internal/session/peer_standing.go", "vat/internal/peers/relation.go"}
	eachNode(t, "vat/", func(s source, n ast.Node) {
		x, ok := n.(*ast.SelectorExpr)
		if ok && slices.Contains([]string{"relation", "SetRelation"}, x.Sel.Name) && !slices.Contains(owners, s.path) {
			t.Errorf("%s:%d uses a peer's raw relation: add a method for the decision to %s", s.path, s.line(n.Pos()), owners[0])
		}
	})
}

// TestGoroutineIdentity lists the packages that depend on which goroutine calls them. Prefer a context to a new entry.
func TestGoroutineIdentity(t *testing.T) {
	want := []string{
		"actors/host",                 // a constructor that waits for its own actor
		"internal/base/propsactor",    // which protoactor-go actor sends a message
		"internal/base/syncutil/pool", // a thread that a method has left locked
		"saved/internal/activation",   // calls of an object's own method
		"saved/internal/route",        // At within Send
		"vat/internal/engine",         // deadlocks, the senders of a stream, and Close in a method
		"vat/internal/gocapnp",        // references that are converted within a turn
		"vat/internal/shutdown",       // the calls of a Shutdown method without a context
	}
	var got []string
	for _, s := range sources(t) {
		if !s.test() && slices.Contains(s.imports(), module+"/internal/base/goroutine") {
			got = append(got, s.dir())
		}
	}
	if slices.Sort(got); !slices.Equal(slices.Compact(got), want) {
		t.Errorf("package goroutine is imported by %q, want %q", slices.Compact(got), want)
	}
}
