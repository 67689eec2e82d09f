package types

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/schemas"
	"capnproto.org/go/capnp/v3/std/capnp/schema"
	"capnproto.org/go/capnp/v3/std/capnp/stream"
)

// Nodes has the nodes of schemas by their ids. It calls Fetch for missing nodes. It must not be used by two goroutines at
// once.
type Nodes struct {
	// Fetch returns a CodeGeneratorRequest, as a message, that contains the node with an id. It may be nil.
	Fetch func(id uint64) ([]byte, error)

	// IsTrusted lifts the limits for reading schemas, which are those of the program itself.
	IsTrusted bool

	byID     map[uint64]schema.Node
	messages []*capnp.Message // of nodes
	fetched  int              // bytes
}

// Limits of schemas, which may come from a peer.
const (
	maxRead    = 1 << 30  // bytes that one operation may read from each message, counting repeated reads
	maxFetched = 64 << 20 // bytes
	maxScopes  = 1000     // nested scopes
)

// ErrDamaged is the error for a schema that no compiler would write.
var ErrDamaged = errors.New("the schema is damaged")

// Add adds the nodes of a CodeGeneratorRequest, and returns the ids of the interfaces in the requested files. It does not
// replace known nodes.
func (s *Nodes) Add(request []byte) (interfaces []uint64, err error) {
	defer Recover(&err)
	msg := Must(capnp.Unmarshal(request))
	msg.ResetReadLimit(maxRead)
	if s.IsTrusted {
		msg.ResetReadLimit(math.MaxUint64)
		msg.DepthLimit = math.MaxUint32 // Constants can contain each other.
	}
	root := Must(schema.ReadRootCodeGeneratorRequest(msg))
	nodes := Must(root.Nodes())
	s.messages = append(s.messages, msg)
	if s.byID == nil {
		s.byID = map[uint64]schema.Node{}
	}
	length := min(nodes.Len(), len(request)/8) // A damaged list can have elements without size.
	for i := range length {
		n := nodes.At(i)
		if _, found := s.byID[n.Id()]; !found {
			s.byID[n.Id()] = n
		}
	}
	requested := map[uint64]bool{}
	for _, file := range Each(root.RequestedFiles()) {
		requested[file.Id()] = true
	}
	for i := range length {
		n := nodes.At(i)
		if n.Which() == schema.Node_Which_interface && (len(requested) == 0 || requested[s.fileOf(n)]) {
			interfaces = append(interfaces, n.Id())
		}
	}
	return interfaces, nil
}

// Scopes returns n and its enclosing nodes, from the inside out. The file comes last, if it is known.
func (s *Nodes) Scopes(n schema.Node) []schema.Node {
	all := []schema.Node{n}
	for len(all) < maxScopes { // In a damaged schema, a scope can contain itself.
		above, found := s.byID[n.ScopeId()]
		if !found {
			break
		}
		all = append(all, above)
		n = above
	}
	return all
}

// fileOf returns the id of the file that has n.
func (s *Nodes) fileOf(n schema.Node) uint64 {
	all := s.Scopes(n)
	return all[len(all)-1].Id()
}

// All yields all known nodes.
func (s *Nodes) All() iter.Seq[schema.Node] { return maps.Values(s.byID) }

// Interfaces returns all known interfaces with a name. The name can include enclosing types, as in "Store.Entry".
func (s *Nodes) Interfaces(name string) (all []schema.Node) {
	for _, id := range slices.Sorted(maps.Keys(s.byID)) {
		n := s.byID[id]
		if n.Which() == schema.Node_Which_interface && strings.HasSuffix("."+ScopedName(n), "."+name) {
			all = append(all, n)
		}
	}
	return all
}

// FindKind returns the node with an id. It returns an error if the node is of another kind.
func (s *Nodes) FindKind(id uint64, kind schema.Node_Which) (schema.Node, error) {
	n, err := s.Find(id)
	if err == nil && n.Which() != kind {
		err = fmt.Errorf("the schema has a %v, and not a %v, as @%#x", n.Which(), kind, id)
	}
	return n, err
}

// Find returns the node with an id.
func (s *Nodes) Find(id uint64) (schema.Node, error) {
	n, found := s.byID[id]
	if !found && (s.Fetch != nil || id == stream.StreamResult_TypeID) {
		request, err := s.fetch(id)
		if err != nil {
			return n, err
		}
		if s.fetched += len(request); s.fetched > maxFetched {
			return n, fmt.Errorf("the schemas of the object have more than %d MiB", maxFetched>>20)
		}
		if _, err := s.Add(request); err != nil {
			return n, fmt.Errorf("the schema of @%#x: %w", id, err)
		}
		n, found = s.byID[id]
	}
	if !found {
		return n, fmt.Errorf("there is no schema for @%#x", id)
	}
	return n, nil
}

// fetch returns a message that contains the node with an id. It provides the results of streaming methods itself, because
// programs publish only the schemas of their own files.
func (s *Nodes) fetch(id uint64) ([]byte, error) {
	if id != stream.StreamResult_TypeID {
		return s.Fetch(id)
	}
	known := &schemas.Registry{}
	stream.RegisterSchema(known)
	return known.Find(id)
}

// Restart resets the read limits, which apply to one operation.
func (s *Nodes) Restart() {
	for _, msg := range s.messages {
		msg.ResetReadLimit(maxRead)
	}
}

// Name returns the name of a node without its file and scope.
func Name(n schema.Node) string {
	name, err := n.DisplayName()
	if err != nil || int(n.DisplayNamePrefixLength()) > len(name) {
		return "?"
	}
	return name[n.DisplayNamePrefixLength():]
}

// ScopedName returns the name of a node including its enclosing types, as in "Store.Entry".
func ScopedName(n schema.Node) string {
	name, err := n.DisplayName()
	if err != nil {
		return "?"
	}
	return name[strings.LastIndexByte(name, ':')+1:]
}
