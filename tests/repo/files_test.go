package repo

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestFiles checks every Go file of the repository.
func TestFiles(t *testing.T) {
	all := sources(t)
	for name, rule := range map[string]func(source) []string{
		"imports": checkImports, "layers": checkVatLayers, "purity": checkPurity, "sizes": checkSizes, "prints": checkPrints,
		"clients": checkClients,
	} {
		t.Run(name, func(t *testing.T) {
			for _, s := range all {
				for _, wrong := range rule(s) {
					t.Error(wrong)
				}
			}
		})
	}
}

// TestImportsGoOneWay checks that no part may import itself through others.
func TestImportsGoOneWay(t *testing.T) {
	for part := range mayImport {
		if cycle := findCycle(part, nil); cycle != nil {
			t.Errorf("mayImport has a circle: %s", strings.Join(cycle, " -> "))
		}
	}
}

// TestRoot keeps the root package small.
func TestRoot(t *testing.T) {
	for _, wrong := range checkRoot(sources(t)) {
		t.Error(wrong)
	}
	tooMany := make([]source, maxRoot+1)
	for i := range tooMany {
		tooMany[i] = parse(t, fmt.Sprintf("x%d.go", i), []byte("package vatwork"))
	}
	if len(checkRoot(tooMany)) != 1 || len(checkRoot(tooMany[1:])) != 0 {
		t.Errorf("the rule for the root package does not notice %d files, or refuses %d", maxRoot+1, maxRoot)
	}
	for name, want := range map[string]int{"x0_test.go": 0, "example_x_test.go": 0, "scenario_test.go": 1} {
		if got := checkRoot([]source{tooMany[0], parse(t, name, []byte("package vatwork"))}); len(got) != want {
			t.Errorf("%s: found %q, want %d", name, got, want)
		}
	}
}

// TestVatEntries keeps the directory vat small.
func TestVatEntries(t *testing.T) {
	names, err := fs.Glob(os.DirFS(filepath.Join(repository(t), "vat")), "[^.]*")
	if err != nil || len(names) == 0 {
		t.Fatalf("found %q, %v", names, err)
	}
	for _, wrong := range checkVatEntries(names) {
		t.Error(wrong)
	}
	tooMany := slices.Repeat([]string{"x.go"}, maxVatEntries+1)
	if len(checkVatEntries(tooMany)) != 1 || len(checkVatEntries(tooMany[1:])) != 0 {
		t.Errorf("the rule does not notice %d entries, or refuses %d", maxVatEntries+1, maxVatEntries)
	}
	for name, want := range map[string]int{"x_test.go": 0, "example_y_test.go": 0, "scenario_test.go": 1} {
		if got := checkVatEntries([]string{"x.go", name}); len(got) != want {
			t.Errorf("%s: found %q, want %d", name, got, want)
		}
	}
}

// TestPackageComments checks the package comment of every package.
func TestPackageComments(t *testing.T) {
	packages := map[string][]source{}
	for _, s := range sources(t) {
		packages[s.dir()] = append(packages[s.dir()], s)
	}
	for _, dir := range slices.Sorted(maps.Keys(packages)) {
		for _, wrong := range checkComment(dir, packages[dir]) {
			t.Error(wrong)
		}
	}
}

// TestListedFoldersExist checks that the rules name no folder that has been removed.
func TestListedFoldersExist(t *testing.T) {
	root := repository(t)
	for _, dir := range slices.Concat(purePackages, vatLayers) {
		if _, err := os.Stat(filepath.Join(root, dir)); err != nil {
			t.Errorf("purePackages or vatLayers names %s: %v", dir, err)
		}
	}
	for part := range mayImport {
		if _, err := os.Stat(filepath.Join(root, part)); err != nil {
			t.Errorf("mayImport names %s: %v", part, err)
		}
	}
}

// TestRules checks the rules themselves, with files that keep them and files that break them.
func TestRules(t *testing.T) {
	long := strings.Repeat("\n", maxFunc)
	for _, c := range []struct {
		name, path, src string
		rule            func(source) []string
		want            int
	}{
		{"an import of a higher part", "transport/x.go", `package transport; import _ "` + module + `/vat"`, checkImports, 1},
		{"an import of a part beside it", "vat/x.go", `package vat; import _ "` + module + `/cluster"`, checkImports, 1},
		{"an example that imports plumbing", "examples/x.go", `package x; import _ "` + module + `/transport/framer"`, checkImports, 1},
		{"a transport that uses the floor of vat", "transport/x.go", `package transport; import _ "` + module + `/internal/core/mailbox"`, checkImports, 1},
		{"a lower floor of internal that uses a higher one", "internal/base/x/x.go", `package x; import _ "` + module + `/internal/core/mailbox"`, checkImports, 1},
		{"a vat that uses the floor above it", "vat/x.go", `package vat; import _ "` + module + `/internal/schema/dynamic"`, checkImports, 1},
		{"an example that uses the lowest floor", "examples/x.go", `package x; import _ "` + module + `/internal/base/errcode"`, checkImports, 1},
		{"a client in an internal package", "internal/node/x.go", `package x; func F(c capnp.Client) {}`, checkClients, 1},
		{"a client in a private field", "vat/x.go", `package vat; type t struct{ c capnp.Client }`, checkClients, 1},
		{"a client only in a body", "vat/x.go", `package vat; func F() { _ = capnp.Client{} }`, checkClients, 1},
		{"a call of go-capnp in a command", "cmd/x.go", `package main; func F(c *server.Call) {}`, checkClients, 1},
		{"a client in a public signature", "vat/x.go", `package vat; func F() capnp.Client { return capnp.Client{} }`, checkClients, 0},
		{"a client in the adapter", "vat/internal/gocapnp/x.go", `package x; func f(c capnp.Client) {}`, checkClients, 0},
		{"an import of a lower part", "vat/x.go", `package vat; import _ "` + module + `/transport"`, checkImports, 0},
		{"a test that imports more", "vat/x_test.go", `package vat; import _ "` + module + `/cluster"`, checkImports, 0},
		{"a test that uses the command", "vat/x_test.go", `package vat; import _ "` + module + `/cmd/node"`, checkImports, 1},
		{"a part that uses the root package", "vat/x.go", `package vat; import _ "` + module + `"`, checkImports, 1},
		{"a root package that uses the command", "x.go", `package vatwork; import _ "` + module + `/cmd/node"`, checkImports, 1},
		{"a root package that uses an example", "x.go", `package vatwork; import _ "` + module + `/examples/hello"`, checkImports, 1},
		{"a command that uses the root package", "cmd/x.go", `package main; import _ "` + module + `"`, checkImports, 0},
		{"a part that mayImport does not have", "util/x.go", `package util`, checkImports, 1},
		{"a higher layer of the vat", "vat/internal/session/x.go", `package session; import _ "` + module + `/vat/internal/wire"`, checkVatLayers, 1},
		{"a lower layer of the vat", "vat/internal/flow/x.go", `package flow; import _ "` + module + `/vat/internal/wire"`, checkVatLayers, 0},
		{"test support in the vat", "vat/x.go", `package vat; import _ "` + module + `/vat/internal/testapi"`, checkVatLayers, 1},
		{"a package that vatLayers does not have", "vat/internal/util/x.go", `package util`, checkVatLayers, 1},
		{"an import from outside the layers", "vat/internal/graph/x.go", `package graph; import _ "` + module + `/vat/trace"`, checkVatLayers, 1},
		{"a clock", "vat/internal/session/x.go", `package session; import "time"; var x = time.Now()`, checkPurity, 1},
		{"a duration", "vat/internal/session/x.go", `package session; import "time"; const x = time.Second`, checkPurity, 0},
		{"a socket", "vat/internal/graph/x.go", `package graph; import _ "net"`, checkPurity, 1},
		{"a goroutine", "vat/internal/session/x.go", `package session; func f() { go f() }`, checkPurity, 1},
		{"a channel", "vat/internal/rpc/x.go", `package rpc; var c chan int`, checkPurity, 1},
		{"a goroutine elsewhere", "vat/x.go", `package vat; func f() { go f() }`, checkPurity, 0},
		{"a long function", "vat/x.go", `package vat; func f() {` + long + `}`, checkSizes, 1},
		{"a long test", "vat/x_test.go", `package vat; func f() {` + long + `}`, checkSizes, 0},
		{"long generated code", "vat/x.go", "// Code generated by x. DO NOT EDIT.\n\npackage vat; func f() {" + long + "}", checkSizes, 0},
		{"a debug print", "vat/x.go", `package vat; import "fmt"; func f() { fmt.Println() }`, checkPrints, 1},
		{"a debug println", "actors/x.go", `package actors; func f() { println() }`, checkPrints, 1},
		{"a program that prints", "cmd/x.go", `package main; import "fmt"; func f() { fmt.Println() }`, checkPrints, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := c.rule(parse(t, c.path, []byte(c.src))); len(got) != c.want {
				t.Errorf("found %q, want %d", got, c.want)
			}
		})
	}
}

// TestCommentRule checks the rule for package comments, with packages that keep it and packages
// that break it.
func TestCommentRule(t *testing.T) {
	for _, c := range []struct {
		name, path, src string
		want            int
	}{
		{"none", "x/x.go", "package x", 1},
		{"a library's", "x/doc.go", "// Package x is fine.\npackage x", 0},
		{"a library's in the wrong file", "x/x.go", "// Package x is fine.\npackage x", 1},
		{"a command's", "x/main.go", "// Command x is fine.\npackage main", 0},
		{"one that begins otherwise", "x/doc.go", "// This package is fine.\npackage x", 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := checkComment("x", []source{parse(t, c.path, []byte(c.src))}); len(got) != c.want {
				t.Errorf("found %q, want %d", got, c.want)
			}
		})
	}
}

var privateKey = regexp.MustCompile(`(?m)^-----BEGIN [A-Z ]*PRIVATE KEY-----\r?$`)

// topLevel lists what may stand in the root of the repository, apart from the root package's Go files, which TestRoot checks.
var topLevel = strings.Fields(`
	.ci .github .gitignore .goreleaser.yaml Dockerfile check go.mod go.sum go.work go.work.sum mkdocs.yml staticcheck.conf
	CHANGELOG.md CONTRIBUTING.md LICENSE README.md SECURITY.md
	actors bench cluster cmd compiler docs examples internal nodetest saved settings tests transport vat web`)

// TestNoStrayFiles finds notes, programs and nodes' data directories that were committed by mistake.
func TestNoStrayFiles(t *testing.T) {
	root := repository(t)
	list := exec.Command("git", "ls-files", "-z")
	list.Dir = root
	out, err := list.Output()
	if err != nil {
		t.Skip("not a clone:", err)
	}
	const most = 1 << 20
	for name := range strings.SplitSeq(strings.Trim(string(out), "\x00"), "\x00") {
		if top, _, _ := strings.Cut(name, "/"); !slices.Contains(topLevel, top) && filepath.Ext(top) != ".go" {
			t.Errorf("%s: topLevel doesn't list %s", name, top)
		}
		if info, err := os.Lstat(filepath.Join(root, name)); err == nil && info.Size() > most {
			t.Errorf("%s has %d bytes, more than %d: is it a program?", name, info.Size(), most)
		}
		if strings.Contains(name, "/testdata/") {
			continue
		}
		text, _ := os.ReadFile(filepath.Join(root, name))
		if privateKey.Match(text) || slices.Contains([]string{"gossip.key", "epoch", "objects.db", "saved.db"}, filepath.Base(name)) {
			t.Errorf("%s is a private key or a node's file", name)
		}
	}
}
