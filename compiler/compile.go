package compiler

import (
	"cmp"
	"slices"

	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/internal/base/schema/syntax"
	"github.com/vatwork/vatwork/internal/base/schema/types"
)

const (
	maxRequest  = 64 << 20  // bytes of compiled schemas, and of each embedded file; beyond: an error
	maxChain    = 1000      // length of a chain of aliases or constants; beyond: an error
	maxTypeSize = 1000      // names in a type after expanding aliases, and generic parameters per declaration; beyond: an error
	maxSteps    = 2_000_000 // compilation steps: 32 per declaration, group or parameter list, 12 per field, 8 per annotation, and about one per use of a type name or a word of a value; beyond: an error
)

// These make all steps take about the same time.
const (
	stepsPerNode       = 32
	stepsPerField      = 12
	stepsPerAnnotation = 8
	slotsPerStep       = 4  // of a union, that a field is tried in
	scopesPerStep      = 4  // that a name is looked up in
	bytesPerStep       = 64 // of a text
)

// A Config says where schema files are. The zero value is ready to use.
type Config struct {
	// Imports are the folders for imports that begin with a slash, as in import "/people/person.capnp". After them come the standard files,
	// and then the folders in which systems install schemas, such as /usr/include.
	Imports []string

	// Locate is called for such an import if none of these has it. It returns the path of the file, or an error that tells what to do.
	// It may be nil.
	Locate func(importPath string) (file string, err error)

	// Prefixes are folders. The name of a file that is passed to Compile is its path in the innermost one that has it, or else in the
	// current folder. Plugins name their output after it, and relative imports cannot leave that folder.
	Prefixes []string

	// AnyTargets lets the annotations of standard files stand on any declaration, such as $Json.base64 on a parameter. capnp refuses that.
	AnyTargets bool

	// ReadFile reads files in place of the operating system, if it is not nil. Its error for a missing file is [io/fs.ErrNotExist].
	ReadFile func(file string) ([]byte, error)
}

// A Result has compiled schemas.
type Result struct {
	// Request has the declarations of the files, and all that they depend on. Plugins read it from their standard input, as
	// Request.Message().Marshal() returns it.
	Request schema.CodeGeneratorRequest

	// Paths has the absolute path of each file that was read, by its id. Standard files have none.
	Paths map[uint64]string
}

// Compile compiles schema files of up to 8 MiB each. A file that begins with a slash and doesn't exist is looked up like an import.
//
// If the schemas have mistakes, the error lists each with its file, line and column. Of an imported file, only the syntax and the
// declarations in use are checked.
func (cfg Config) Compile(files ...string) (_ *Result, err error) {
	defer types.Recover(&err)
	c := &compilation{Config: cfg, byPath: map[string]*file{}, imported: map[place]*file{}, embedded: map[place]string{}, byID: map[uint64]*node{},
		reported: map[report]bool{}}
	var requested []*file
	for _, path := range files {
		if f := types.Must(c.open(path)); !f.isRequested {
			f.isRequested, requested = true, append(requested, f)
		}
	}
	for _, f := range requested {
		c.needAll(f.root)
	}
	for i := 0; i < len(c.needed); i++ { // The list grows.
		c.finish(c.needed[i])
	}
	if len(c.errors) > 0 {
		c.giveUp()
	}
	r := &Result{Request: c.writeRequest(requested), Paths: map[uint64]string{}}
	for _, f := range c.byPath {
		if f.path != "" {
			r.Paths[f.root.id] = f.path
		}
	}
	return r, nil
}

// A compilation is one call of Compile. It works out what declarations mean when they are first needed, so their order doesn't matter.
//
// After an error, functions return a zero value, about which their callers report no further error.
type compilation struct {
	Config
	byPath   map[string]*file
	imported map[place]*file
	embedded map[place]string
	byID     map[uint64]*node
	needed   []*node // the declarations of the request
	chain    int     // aliases and constants that are being worked out
	steps    int
	errors   syntax.Errors
	reported map[report]bool
}

type report struct {
	file   *file
	start  int
	format string
}

// errorf reports a mistake at a place in the file of n.
func (c *compilation) errorf(n *node, at syntax.Span, format string, args ...any) {
	if key := (report{n.file, at.Start, format}); !c.reported[key] {
		c.reported[key] = true
		c.add(n.file.Errorf(at, format, args...))
	}
}

func (c *compilation) add(e *syntax.Error) {
	if c.errors = append(c.errors, e); len(c.errors) >= syntax.MaxErrors {
		c.giveUp()
	}
}

// giveUp lets Compile return the errors.
func (c *compilation) giveUp() {
	slices.SortStableFunc(c.errors, func(a, b *syntax.Error) int {
		return cmp.Or(cmp.Compare(a.File, b.File), a.Line-b.Line, a.Column-b.Column)
	})
	types.Fail(c.errors)
}

// limit ends the compilation if a count is beyond its limit, for which format has a verb.
func (c *compilation) limit(n *node, at syntax.Span, count, limit int, format string) {
	if count > limit {
		c.errorf(n, at, format, limit)
		c.giveUp()
	}
}

// spend counts work that the size of the files doesn't bound. A few lines can describe a value or a type that fills the memory.
func (c *compilation) spend(n *node, at syntax.Span, steps int) {
	c.steps += steps
	c.limit(n, at, c.steps, maxSteps, "the schemas take more than %d steps to compile: compile fewer at once, or make the constants, types or unions here smaller")
}

// need adds a declaration to the request, and those around it.
func (c *compilation) need(n *node) {
	for ; n != nil && !n.isNeeded && n.file != nil; n = n.parent {
		n.isNeeded, c.needed = true, append(c.needed, n)
	}
}

// needAll adds a declaration and those in it to the request, and checks its aliases.
func (c *compilation) needAll(n *node) {
	c.need(n)
	c.expand(n)
	for _, child := range n.nested {
		c.needAll(child)
	}
	for _, alias := range n.aliases {
		c.target(alias)
	}
}

// needType adds the declarations that a type mentions to the request.
func (c *compilation) needType(r ref) {
	if r.node != nil && r.kind() != genericParam {
		c.need(r.node)
	}
	for b := r.brand; b != nil; b = b.outer {
		for _, arg := range b.args {
			c.needType(arg)
		}
	}
}
