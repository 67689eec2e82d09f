package repo

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const engineDir = "vat/internal/engine"

// TestEngineCore checks that the engine's core uses the features only through the hooks in features.go. The package comment
// says which files are which.
func TestEngineCore(t *testing.T) {
	checker := newTypeChecker(t, "./"+engineDir)
	set := checker.set
	files, info := checker.check(t, engineDir)
	_, lists, _ := strings.Cut(files["doc.go"].Doc.Text(), "# Core")
	coreText, featureText, _ := strings.Cut(lists, "# Features")
	fileName := regexp.MustCompile(`\w+\.go\b`)
	core, features := fileName.FindAllString(coreText, -1), fileName.FindAllString(featureText, -1)
	for name := range files {
		if name != "doc.go" && slices.Contains(core, name) == slices.Contains(features, name) {
			t.Errorf("%s/doc.go must list %s under either Core or Features", engineDir, name)
		}
	}
	for _, name := range slices.Concat(core, features) {
		if files[name] == nil {
			t.Errorf("%s/doc.go lists %s, which doesn't exist", engineDir, name)
		}
	}

	fileOf := func(p token.Pos) string { return filepath.Base(set.Position(p).Filename) }
	hooks := hooksIn(files["features.go"], info)
	var wrong []string
	for id, used := range info.Uses {
		if used.Pkg() == nil || hooks[used] || !slices.Contains(core, fileOf(id.Pos())) {
			continue
		}
		isFeature := used.Pkg().Path() == engineDir && slices.Contains(features, fileOf(used.Pos()))
		if isFeature || used.Pkg().Path() == module+"/vat/internal/deadlock" {
			wrong = append(wrong, fmt.Sprintf("%v uses %s from %s", set.Position(id.Pos()), id.Name, fileOf(used.Pos())))
		}
	}
	if len(wrong) > 0 {
		slices.Sort(wrong)
		t.Errorf("the core may use features only through the hooks in features.go:\n%s", strings.Join(wrong, "\n"))
	}
}

// hooksIn finds the declarations of the form "var _ I = T{}" in f. It returns each T, and its methods that implement I.
func hooksIn(f *ast.File, info *types.Info) map[types.Object]bool {
	hooks := map[types.Object]bool{}
	for n := range ast.Preorder(f) {
		spec, ok := n.(*ast.ValueSpec)
		if !ok || spec.Names[0].Name != "_" {
			continue
		}
		feature := info.TypeOf(spec.Values[0])
		if pointer, ok := feature.(*types.Pointer); ok {
			feature = pointer.Elem()
		}
		hooks[feature.(*types.Named).Obj()] = true
		for m := range info.TypeOf(spec.Type).Underlying().(*types.Interface).Methods() {
			method, _, _ := types.LookupFieldOrMethod(feature, true, m.Pkg(), m.Name())
			hooks[method] = true
		}
	}
	return hooks
}
