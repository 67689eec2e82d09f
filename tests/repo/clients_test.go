package repo

import (
	"fmt"
	"go/ast"
	"slices"
	"strings"
)

// adapters are the packages that connect capnpc-go's code to a vat.
var adapters = []string{"vat/internal/gocapnp", "internal/core/capability/capnpbugs"}

// checkClients checks that the runtime has one kind of reference. Only the adapters, files with the prefix capnpc, and exported
// declarations of public packages may name go-capnp's clients and calls. A function's body may if its signature does.
func checkClients(s source) (wrong []string) {
	isProgram := slices.Contains([]string{"examples", "bench", "tests", "internal/testutil"}, partOf(s.dir()))
	if s.test() || s.generated || isProgram || slices.Contains(adapters, s.dir()) || strings.HasPrefix(s.base(), "capnpc") {
		return nil
	}
	isPublic := !strings.Contains("/"+s.path, "/internal/") && partOf(s.dir()) != "cmd"
	for _, d := range s.file.Decls {
		if name := clientIn(d); name != nil && !(isPublic && isClientAPI(d)) {
			wrong = append(wrong, fmt.Sprintf("%v names go-capnp's %s: use a reference, and convert at the edge", s.set.Position(name.Pos()), name.Sel.Name))
		}
	}
	return wrong
}

// isClientAPI reports whether d is an exported type, or an exported function with a client in its signature.
func isClientAPI(d ast.Decl) bool {
	if f, isFunc := d.(*ast.FuncDecl); isFunc {
		return f.Name.IsExported() && clientIn(f.Type) != nil
	}
	return !slices.ContainsFunc(d.(*ast.GenDecl).Specs, func(spec ast.Spec) bool {
		t, isType := spec.(*ast.TypeSpec)
		return clientIn(spec) != nil && !(isType && t.Name.IsExported())
	})
}

// clientIn returns the first place in n that names a client or a call of go-capnp, or nil.
func clientIn(n ast.Node) *ast.SelectorExpr {
	names := []string{"capnp.Client", "capnp.ClientKind", "capnp.WeakClient", "capnp.ErrorClient", "capnp.NewClient", "server.Call"}
	for n := range ast.Preorder(n) {
		if name, ok := n.(*ast.SelectorExpr); ok && slices.Contains(names, fmt.Sprintf("%v.%v", name.X, name.Sel)) {
			return name
		}
	}
	return nil
}
