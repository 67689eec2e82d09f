package breaks

import (
	"strings"

	"github.com/vatwork/vatwork/internal/base/schema/syntax"
)

// linesOf returns the lines of the declarations in a schema, by names such as Shop.buy.
func linesOf(text []byte) map[string]int {
	file, _ := syntax.Parse("", text) // It has compiled.
	lines := map[string]int{}
	var add func(scope string, parent *syntax.Decl)
	add = func(scope string, parent *syntax.Decl) {
		for _, d := range parent.Members {
			if d.Name.Text == "" {
				add(scope, d)
				continue
			}
			lines[scope+d.Name.Text] = file.Line(d.Start)
			add(scope+d.Name.Text+".", d)
		}
	}
	add("", file.Root)
	return lines
}

// lineOf returns the line of the subject of a finding, or else of the declaration around it.
func lineOf(lines map[string]int, subject string) int {
	name, _, _ := strings.Cut(subject, ":")
	for name != "" {
		if line := lines[name]; line > 0 {
			return line
		}
		name = name[:max(0, strings.LastIndexByte(name, '.'))]
	}
	return 1
}
