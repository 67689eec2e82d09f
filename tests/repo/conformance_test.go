package repo

import (
	"fmt"
	"go/ast"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// tablesOfTests are the documents that have a table of cases, with the tests for each case.
var tablesOfTests = []string{"vat/internal/tests/CONFORMANCE.md", "tests/README.md", "docs/comparison.md"}

var (
	namedTest = regexp.MustCompile("`((?:Test|Fuzz|Example)[A-Za-z0-9]+)(…?)`")
	ofPackage = regexp.MustCompile(`^\s*([a-z/]+): `)
	unseen    = regexp.MustCompile(`<!-- (.*) -->`)
	namedFile = regexp.MustCompile("`[a-z0-9_]+\\.txt`")
)

// TestTablesOfTests checks that each Go test in the tables exists, and that each row names a test
// or a scenario file, or says "not there".
func TestTablesOfTests(t *testing.T) {
	tests := testsByPackage(sources(t))
	for _, name := range tablesOfTests {
		for _, wrong := range checkTable(read(t, repository(t), name), tests) {
			t.Errorf("%s %s", name, wrong)
		}
	}
}

func TestCheckTable(t *testing.T) {
	tests := map[string][]string{"vat/internal/tests/scenario": {"TestThere"}, "vat": {"TestVat", "TestVatToo"}}
	for row, want := range map[string]int{
		"| x | `TestThere`, `a_file.txt` |":        0,
		"| x | `TestGone` |":                       1,
		"| x | `y` <!-- vat: `TestVat` --> |":      0,
		"| x | `y` <!-- vat: `TestGone` --> |":     1,
		"| x | vat: `TestVat`; not there: y |":     0,
		"| x | vat: `TestThere` |":                 1,
		"| x | `TestThere`; vat: `TestV…` |":       0,
		"| x | vat: `TestNothing…` |":              1,
		"| x | elsewhere: `TestThere` |":           1,
		"| x | |":                                  1,
		"| x | by looking at it |":                 1,
		"| x | not there: nobody has written it |": 0,
	} {
		if got := checkTable("| case | tests |\n| --- | --- |\n"+row+"\n", tests); len(got) != want {
			t.Errorf("%s: found %q, want %d", row, got, want)
		}
	}
}

// checkTable returns what is wrong with the rows of the tables whose last column is called "tests". The tests can be in a comment in
// the last column, for readers who do not need the tests. Semicolons divide the tests of a row by package. Each group may begin with
// the name of its package, such as "vat: ", where vatwork is the root package. Without a name, the package is
// vat/internal/tests/scenario.
func checkTable(table string, tests map[string][]string) (wrong []string) {
	hasTests := false
	for line := range strings.Lines(table) {
		cells := strings.Split(strings.TrimSpace(line), "|")
		if len(cells) < 4 {
			hasTests = false
			continue
		}
		last := cells[len(cells)-2]
		if m := unseen.FindStringSubmatch(last); m != nil {
			last = m[1]
		}
		if strings.TrimSpace(last) == "tests" {
			hasTests = true
			continue
		}
		if !hasTests || strings.HasPrefix(last, " ---") {
			continue
		}
		named := strings.Contains(last, "not there") || namedFile.MatchString(last)
		for part := range strings.SplitSeq(last, ";") {
			pkg := "vat/internal/tests/scenario"
			if m := ofPackage.FindStringSubmatch(part); m != nil {
				if pkg = m[1]; pkg == path.Base(module) {
					pkg = "."
				}
			}
			for _, m := range namedTest.FindAllStringSubmatch(part, -1) {
				named = true
				if !hasTest(tests[pkg], m[1], m[2] != "") {
					wrong = append(wrong, fmt.Sprintf("names %s%s, which %s does not have", m[1], m[2], pkg))
				}
			}
		}
		if !named {
			wrong = append(wrong, fmt.Sprintf("has no test for%s", cells[1]))
		}
	}
	return wrong
}

func hasTest(tests []string, name string, prefix bool) bool {
	for _, x := range tests {
		if x == name || prefix && strings.HasPrefix(x, name) {
			return true
		}
	}
	return false
}

// testsByPackage returns the names of the tests and fuzz targets in each folder.
func testsByPackage(all []source) map[string][]string {
	found := map[string][]string{}
	for _, s := range all {
		if !s.test() {
			continue
		}
		for _, d := range s.file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && f.Recv == nil &&
				slices.ContainsFunc([]string{"Test", "Fuzz", "Example"}, func(kind string) bool { return strings.HasPrefix(f.Name.Name, kind) }) {
				found[s.dir()] = append(found[s.dir()], f.Name.Name)
			}
		}
	}
	return found
}
