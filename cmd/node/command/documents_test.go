package command

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var inDocument = regexp.MustCompile("(?m)^(?:\\./vatnode|go run \\./cmd/node) (.+?)(?: 2>[a-z.]+)?(?: &)?$|`(?:vatnode|go run \\./cmd/node) ([^`]+)`")

// TestDocumentedCommands checks that all commands in the docs exist, with the flags shown there.
func TestDocumentedCommands(t *testing.T) {
	pages, err := filepath.Glob("../../../docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	forContributors, _ := filepath.Glob("../../../docs/contributing/*.md") // the pattern is valid
	pages = append(pages, forContributors...)
	var found [][]string
	for _, page := range append(pages, "../../../README.md") {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		found = append(found, inDocument.FindAllStringSubmatch(string(text), -1)...)
	}
	if len(found) < 10 {
		t.Errorf("%d commands: do the documents have another form?", len(found))
	}
	for _, m := range found {
		line := strings.Fields(m[1] + m[2])
		if line[0] == "--help" {
			continue
		}
		cmd, args, err := newRoot().Find(line)
		if err == nil && cmd.Parent() == nil {
			t.Errorf("there is no command %q", line[0])
			continue
		}
		if err == nil && !strings.HasSuffix(m[0], "--help`") {
			err = cmd.ParseFlags(args)
		}
		if err != nil {
			t.Errorf("%s: %v", m[0], err)
		}
	}
}
