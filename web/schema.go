package web

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"
	"capnproto.org/go/capnp/v3/schemas"
	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/internal/base/schema/types"
	"github.com/vatwork/vatwork/internal/schema/dynamic"
	"github.com/vatwork/vatwork/vat/ref"
)

// A schemaSet has the types of a published object. Each type is read when it is first needed, because most objects use few of them.
type schemaSet struct {
	*dynamic.Codec
	nodes types.Nodes // only the codec uses them once interfaceFor has returned

	mu         sync.Mutex
	interfaces map[uint64][]*interfaceType // by id; they differ in their type arguments
}

// An interfaceType has the methods of an interface and of its superclasses.
type interfaceType struct {
	set  *schemaSet
	of   types.Branded
	load func() error // sets what follows, on first use

	name    string
	methods []*method
	byName  map[string]*method
}

// A method is a method with its types.
type method struct {
	capnp.Method
	params, results *dynamic.Type
	isStreaming     bool

	set      *schemaSet
	of       types.Method
	load     func() error // sets the types and promised, on first use
	promised []place      // of the objects in the results
}

// A place locates an object in the results of a method, by property names and by pointer indexes.
type place struct {
	path    []string
	at      []uint16
	methods *interfaceType
}

// interfaceFor returns the interface of x, from the schemas of its generated code.
func interfaceFor(x ref.Object, register func(*schemas.Registry)) (*interfaceType, error) {
	registry := new(schemas.Registry)
	own := ref.CollectSchemas(registry, register)
	s := &schemaSet{interfaces: map[uint64][]*interfaceType{}}
	s.Codec = dynamic.NewCodec(&s.nodes, &dynamic.CapnWeb)
	s.nodes.Fetch, s.nodes.IsTrusted = registry.Find, true
	var interfaces []schema.Node
	for _, request := range own {
		ids, err := s.nodes.Add(request)
		if err != nil {
			return nil, err
		}
		for _, id := range ids {
			if n, err := s.nodes.FindKind(id, schema.Node_Which_interface); err == nil {
				interfaces = append(interfaces, n)
			}
		}
	}
	n, err := s.find(fmt.Sprintf("%T", x), slices.Values(interfaces))
	if err != nil {
		return nil, err
	}
	if !n.IsValid() {
		return nil, fmt.Errorf("the schema has no interface %s: give RegisterSchema of the package that has %[1]T", x)
	}
	of, err := s.use(n, reflect.TypeOf(x).Name())
	if err != nil {
		return nil, err
	}
	t := s.interfaceOf(of)
	return t, t.load()
}

// find returns the type that has a name in Go, or an invalid node.
func (s *schemaSet) find(goName string, all iter.Seq[schema.Node]) (found schema.Node, err error) {
	path, _, _ := strings.Cut(goName, "[") // without type arguments
	name := strings.TrimRight(path[strings.LastIndexByte(path, '.')+1:], "_")
	for n := range all {
		if n.Which() == schema.Node_Which_file || !strings.EqualFold(s.goName(n), name) {
			continue
		}
		if found.IsValid() {
			return found, fmt.Errorf("%s could be %s or %s: give one of them another name, as in $Go.name(\"other\")",
				path, types.ScopedName(found), types.ScopedName(n))
		}
		found = n
	}
	return found, nil
}

const nameAnnotation = 0xc2b96012172f8df1 // $Go.name

// goName returns the name of a type in Go. Its case may differ from the name that vatgen writes, which can also end in "_".
func (s *schemaSet) goName(n schema.Node) string {
	name := ""
	for _, scope := range s.nodes.Scopes(n) {
		if scope.Which() == schema.Node_Which_file {
			break
		}
		own, _ := types.Note(scope, nameAnnotation, types.Name(scope))
		name = own + name
	}
	return name
}

// interfaceOf returns an interface that is loaded on first use, or nil for Capability and AnyPointer.
func (s *schemaSet) interfaceOf(of types.Branded) *interfaceType {
	if of.ID == 0 {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.interfaces[of.ID] {
		if t.of.Brand.Equal(of.Brand) {
			return t
		}
	}
	t := &interfaceType{set: s, of: of}
	t.load = sync.OnceValue(t.read)
	s.interfaces[of.ID] = append(s.interfaces[of.ID], t)
	return t
}

func (t *interfaceType) read() error {
	name, all, err := t.set.Interface(t.of)
	if err != nil {
		return err
	}
	t.name, t.byName = name, map[string]*method{}
	for _, m := range all {
		x := &method{Method: m.Method, isStreaming: m.IsStreaming(), set: t.set, of: m}
		x.load = sync.OnceValue(x.read)
		t.methods = append(t.methods, x)
		if t.byName[m.MethodName] == nil { // Otherwise the interface that extends its own hides it.
			t.byName[m.MethodName] = x
		}
	}
	return nil
}

// method returns the method with a name, and reads its types.
func (t *interfaceType) method(name string) (*method, error) {
	if t == nil {
		return nil, errors.New("the schema does not say which methods the object has")
	}
	if err := t.load(); err != nil {
		return nil, err
	}
	m := t.byName[name]
	if m == nil {
		nearest := dynamic.Nearest(name, slices.Sorted(maps.Keys(t.byName)))
		return nil, exc.New(exc.Unimplemented, "", fmt.Sprintf("%s has no method %.100q%s", t.name, name, nearest))
	}
	return m, m.load()
}

// read reads the types of m, and finds the objects in its results that take calls before they are there.
func (m *method) read() (err error) {
	if m.params, err = m.set.Struct(m.of.Params); err != nil {
		return err
	}
	if m.results, err = m.set.Struct(m.of.Results); err != nil {
		return err
	}
	return m.promise(m.results, nil, nil)
}

const (
	maxPromised = 16 // references per result that support pipelining; beyond: calls on them wait for the results
	maxNesting  = 2  // structs in each other that have such objects
)

// promise adds the objects in a struct.
func (m *method) promise(of *dynamic.Type, path []string, at []uint16) error {
	for i := range of.Node.Fields {
		f := &of.Node.Fields[i]
		inner, to := path, append(slices.Clip(at), uint16(f.Offset))
		if len(at) > 0 || !isValue(of) {
			inner = append(slices.Clip(path), f.Key)
		}
		switch t := f.In(of); {
		case f.IsMember(), len(m.promised) == maxPromised: // Calls on the others wait for the results.
		case t.IsCapability():
			m.promised = append(m.promised, place{inner, to, m.set.interfaceOf(t.Branded)})
		case t.Kind == types.Struct && len(to) <= maxNesting:
			t, err := m.set.Struct(t.Branded)
			if err == nil {
				err = m.promise(t, inner, to)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// isValue reports whether a method with these results returns a single value, and not an object.
func isValue(results *dynamic.Type) bool {
	return len(results.Node.Fields) == 1 && !results.Node.IsNamed
}
