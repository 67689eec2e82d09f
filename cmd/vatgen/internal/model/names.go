package model

import (
	"cmp"
	"fmt"
	"go/token"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// initialisms are written in capitals in Go: https://go.dev/wiki/CodeReviewComments#initialisms
var initialisms = strings.Fields("ACL API ASCII CPU CSS DNS EOF GUID HTML HTTP HTTPS ID IP JSON QPS RAM RPC SLA SMTP SQL SSH TCP TLS TTL " +
	"UDP UI GID UID UUID URI URL UTF8 VM XML XSRF XSS")

// words splits a name of a schema, such as jobId.
func words(name string) (all []string) {
	start := 0
	for i, r := range name {
		if i > start && unicode.IsUpper(r) {
			last, _ := utf8.DecodeLastRuneInString(name[:i])
			next, _ := utf8.DecodeRuneInString(name[i+utf8.RuneLen(r):])
			if !unicode.IsUpper(last) || unicode.IsLower(next) {
				all = append(all, name[start:i])
				start = i
			}
		}
	}
	return append(all, name[start:])
}

// Exported returns the exported Go name of a field, a method or an enumerant.
func Exported(name string) string {
	s := ""
	for _, w := range words(name) {
		s += capitals(withFirst(unicode.ToUpper, w))
	}
	return s
}

// standalone returns a result of Exported as a name of its own. $Go.name can begin with a digit, "_", or a letter that has no capital.
func standalone(name string) string {
	if token.IsExported(name) {
		return name
	}
	return "X" + name
}

// withFirst changes the case of the first letter of s.
func withFirst(change func(rune) rune, s string) string {
	first, size := utf8.DecodeRuneInString(s)
	return string(change(first)) + s[size:]
}

// Local returns the Go name of a parameter or result.
func Local(name string) string {
	s := ""
	for i, w := range words(name) {
		if i == 0 {
			s = withFirst(unicode.ToLower, w)
		} else {
			s += capitals(w)
		}
	}
	switch {
	case token.IsKeyword(s):
		s += "_"
	case !token.IsIdentifier(s) || token.IsExported(s) || strings.HasPrefix(s, "_"):
		s = "x" + s
	}
	return s
}

// capitals writes an initialism, or its plural, in capitals.
func capitals(word string) string {
	singular, isPlural := strings.CutSuffix(word, "s")
	switch upper := strings.ToUpper(word); {
	case slices.Contains(initialisms, upper):
		return upper
	case isPlural && slices.Contains(initialisms, strings.ToUpper(singular)):
		return strings.ToUpper(singular) + "s"
	}
	return word
}

// Names has the names that are taken in a package, a type or a function.
type Names map[string]bool

// Claim returns name, with "_" added until it is free. Further names have to be free, too: with has them, such as New*, where * stands
// for name.
func (taken Names) Claim(name string, with ...string) string {
	for {
		claimed := []string{name}
		for _, pattern := range with {
			claimed = append(claimed, strings.Replace(pattern, "*", name, 1))
		}
		if !slices.ContainsFunc(claimed, func(s string) bool { return taken[s] }) {
			for _, s := range claimed {
				taken[s] = true
			}
			return name
		}
		name += "_"
	}
}

// nameAll names all types and constants. If names clash, the later one in a schema changes, so additions rename nothing.
func (r *Request) nameAll() {
	for _, f := range r.Files {
		if f.Package.names == nil {
			f.Package.names = Names{"RegisterSchema": true}
		}
		for _, n := range f.Nodes {
			if n.IsTuple {
				continue
			}
			prefix := ""
			if n.Parent != nil {
				prefix = n.Parent.Name
			}
			n.claim(standalone(prefix + n.ownName()))
		}
	}
	for _, f := range r.Files {
		for _, n := range f.Nodes {
			taken := Names{}
			for i := range n.Params {
				p := &n.Params[i].Type
				if p.Kind != types.Param {
					continue
				}
				if !token.IsExported(p.Name) { // It could be a keyword, or the name of a variable or a package.
					p.Name = standalone(Exported(p.Name))
				}
				p.Name = taken.Claim(strings.TrimRight(p.Name, "_"))
				for f.Package.names[p.Name] { // It would hide the type of that name.
					p.Name = taken.Claim(p.Name + "T")
				}
			}
		}
	}
}

// claim gives n a free name. If its code exists already, n gets the name that it has there: that may have clashed with a name in a
// schema that is not part of this request.
func (n *Node) claim(name string) {
	const maxClashes = 16
	p := n.File.Package
	existing := p.Existing[n.File.ID]
	if existing != nil && n.Which() != schema.Node_Which_const && n.Which() != schema.Node_Which_annotation {
		found := name
		for i := 0; i < maxClashes && (!existing[found] || p.names[found]); i++ {
			found += "_"
		}
		if existing[found] {
			name = found
		} else {
			n.File.IsStale = true
		}
	}
	n.Name = p.names.Claim(name, n.derived()...)
}

// HasType reports whether the schemas of p declare a type or constant with this name in Go.
func (p *Package) HasType(name string) bool { return p.names[name] }

// ownName returns the name of n without the names of the types around it.
func (n *Node) ownName() string {
	if name := goName(n); name != "" {
		return Exported(name)
	}
	title := n.Title[strings.LastIndex(n.Title, ".")+1:]
	if n.IsGroup || n.Which() == schema.Node_Which_const {
		return Exported(title)
	}
	return strings.ToUpper(title[:1]) + title[1:] // keeps the spelling of the author
}

// derived returns the names of other declarations for n, where * stands for its own name.
func (n *Node) derived() (all []string) {
	if n.Which() == schema.Node_Which_interface {
		return []string{"New*", "*Server", "*Methods", "*Func"}
	}
	for _, e := range n.Enumerants {
		all = append(all, "*"+e.Name)
	}
	return all
}

// nameOf returns the name of x in its annotation $Go.name, or else in the schema.
func nameOf(x interface {
	types.Annotated
	Name() (string, error)
}) string {
	return cmp.Or(goName(x), types.Must(x.Name()))
}

// goName returns the annotation $Go.name of x, or "".
func goName(x types.Annotated) string {
	name := Annotation(x, nameAnnotation)
	if !token.IsIdentifier("X" + name) {
		types.Fail(fmt.Errorf("$Go.name(%q): want only letters, digits and underscores", name))
	}
	return name
}

// Unexported returns a name for a part of n that only generated code uses. Names in schemas have no "_", so no parameter hides it.
func (n *Node) Unexported(of string) string {
	return withFirst(unicode.ToLower, n.Name) + "_" + of
}
