package repo

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// quoted matches a block of quoted code, with a comment before it that names the file, and the
	// functions and types, separated by commas, if only those are quoted.
	quoted = regexp.MustCompile("(?ms)(<!-- source: ([^ ]+)(?: ([A-Za-z,]+))? -->\n```[a-z]*\n)(.*?)(^```[a-z]*)")
	block  = regexp.MustCompile("(?ms)^```.*?^```$")
	span   = regexp.MustCompile("`[^`\n]+`")
	// link matches a link to a file, or to a heading. Links to other sites have a colon.
	link = regexp.MustCompile(`\]\(([^)#:]*)(?:#([^)]+))?\)`)
	// named matches a link from a Go name to its file.
	named   = regexp.MustCompile("\\[`([A-Za-z.]+)`\\]\\(([^)#:]+\\.go)\\)")
	heading = regexp.MustCompile(`(?m)^#+ (.+)$`)
)

// documents returns the paths of all Markdown files of the repository.
func documents(t *testing.T) []string {
	t.Helper()
	root := repository(t)
	var all []string
	err := filepath.WalkDir(root, func(name string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && name != root && (strings.HasPrefix(d.Name(), ".") || d.Name() == "testdata" || d.Name() == "node_modules") {
			return fs.SkipDir
		}
		if err == nil && strings.HasSuffix(name, ".md") {
			all = append(all, filepath.ToSlash(strings.TrimPrefix(name, root+string(filepath.Separator))))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// TestDocumentsQuoteTheSource checks that quoted code is the same as in its file. Other tests
// compile and run that file.
func TestDocumentsQuoteTheSource(t *testing.T) {
	root := repository(t)
	found := 0
	for _, name := range documents(t) {
		text := read(t, root, name)
		fresh := quoted.ReplaceAllStringFunc(text, func(all string) string {
			found++
			m := quoted.FindStringSubmatch(all)
			if m[5] != "```" {
				t.Errorf("%s: the quote of %s has no closing fence", name, m[2])
				return all
			}
			src := read(t, root, m[2])
			if m[3] != "" {
				var err error
				if src, err = declarations(src, strings.Split(m[3], ",")); err != nil {
					t.Errorf("%s quotes %s: %v", name, m[2], err)
				}
			}
			if src = strings.TrimSpace(src); src != strings.TrimSpace(m[4]) && !*update {
				t.Errorf("%s quotes an old version of %s %s: run go test ./tests/repo -update", name, m[2], m[3])
			}
			return m[1] + src + "\n" + m[5]
		})
		if *update && fresh != text {
			if err := os.WriteFile(filepath.Join(root, name), []byte(fresh), 0o644); err != nil {
				t.Error(err)
			}
		}
	}
	if found == 0 {
		t.Error("no document quotes any source")
	}
}

// TestReadmeIsShort keeps the README for new users. Everything else has a page in docs.
func TestReadmeIsShort(t *testing.T) {
	if n := strings.Count(read(t, repository(t), "README.md"), "\n"); n > 110 {
		t.Errorf("README.md has %d lines, want at most 110: move some to docs", n)
	}
}

// TestDocumentsLinkToFiles checks that all linked files and headings exist.
func TestDocumentsLinkToFiles(t *testing.T) {
	root := repository(t)
	for _, name := range documents(t) {
		for _, m := range link.FindAllStringSubmatch(span.ReplaceAllString(block.ReplaceAllString(read(t, root, name), ""), ""), -1) {
			to := path.Join(path.Dir(name), m[1])
			if m[1] == "" {
				to = name
			}
			if _, err := os.Stat(filepath.Join(root, to)); err != nil {
				t.Errorf("%s links to %s: %v", name, m[1], err)
			} else if m[2] != "" && !slices.Contains(anchors(read(t, root, to)), m[2]) {
				t.Errorf("%s links to %s#%s: there is no such heading", name, m[1], m[2])
			}
		}
	}
}

// anchors returns the anchors of the headings of a document, for links.
func anchors(text string) []string {
	var all []string
	for _, m := range heading.FindAllStringSubmatch(block.ReplaceAllString(text, ""), -1) {
		all = append(all, strings.Map(func(r rune) rune {
			switch {
			case r == ' ':
				return '-'
			case strings.ContainsRune("`'’\",.:;?!()/*", r):
				return -1
			}
			return r
		}, strings.ToLower(m[1])))
	}
	return all
}

// TestDocumentsNameCode checks links from a Go name to its file: the file must declare it.
func TestDocumentsNameCode(t *testing.T) {
	root, found := repository(t), 0
	for _, name := range documents(t) {
		for _, m := range named.FindAllStringSubmatch(read(t, root, name), -1) {
			file := path.Join(path.Dir(name), m[2])
			if m[1] == path.Base(file) {
				continue
			}
			found++
			if !slices.Contains(declared(parse(t, file, []byte(read(t, root, file)))), m[1]) {
				t.Errorf("%s says that %s declares %s", name, file, m[1])
			}
		}
	}
	if found == 0 {
		t.Error("no document names any code")
	}
}

// declared returns the names of all functions, types, constants and variables of a file, alone and with the package in front. Names of
// methods have their type in front.
func declared(s source) []string {
	var all []string
	add := func(name string) { all = append(all, name, s.file.Name.Name+"."+name) }
	for _, d := range s.file.Decls {
		switch d := d.(type) {
		case *ast.FuncDecl:
			if d.Recv == nil {
				add(d.Name.Name)
				continue
			}
			of := d.Recv.List[0].Type
			if p, ok := of.(*ast.StarExpr); ok {
				of = p.X
			}
			switch generic := of.(type) {
			case *ast.IndexExpr:
				of = generic.X
			case *ast.IndexListExpr:
				of = generic.X
			}
			if of, ok := of.(*ast.Ident); ok {
				all = append(all, of.Name+"."+d.Name.Name)
			}
		case *ast.GenDecl:
			for _, spec := range d.Specs {
				switch spec := spec.(type) {
				case *ast.TypeSpec:
					add(spec.Name.Name)
				case *ast.ValueSpec:
					for _, name := range spec.Names {
						add(name.Name)
					}
				}
			}
		}
	}
	return all
}

func read(t *testing.T, root, name string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// declarations returns the text of the named functions and types of src, with their comments.
func declarations(src string, names []string) (string, error) {
	set := token.NewFileSet()
	f, err := parser.ParseFile(set, "", src, parser.ParseComments)
	if err != nil {
		return "", err
	}
	byName := map[string]string{}
	for _, d := range slices.Backward(f.Decls) { // Of methods with the same name, the first wins.
		var name string
		var doc *ast.CommentGroup
		switch d := d.(type) {
		case *ast.FuncDecl:
			name, doc = d.Name.Name, d.Doc
		case *ast.GenDecl:
			if d.Tok == token.TYPE && len(d.Specs) == 1 {
				name, doc = d.Specs[0].(*ast.TypeSpec).Name.Name, d.Doc
			} else if d.Tok == token.VAR && len(d.Specs) == 1 {
				name, doc = d.Specs[0].(*ast.ValueSpec).Names[0].Name, d.Doc
			}
		}
		from := d.Pos()
		if doc != nil {
			from = doc.Pos()
		}
		byName[name] = src[set.Position(from).Offset:set.Position(d.End()).Offset]
	}
	var texts []string
	for _, name := range names {
		if byName[name] == "" {
			return "", fmt.Errorf("the file has no function, type or variable %s", name)
		}
		texts = append(texts, byName[name])
	}
	return strings.Join(texts, "\n\n"), nil
}
