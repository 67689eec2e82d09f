package vat

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/peers"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// A Node is an actor of a vat, with the actors below it.
type Node struct {
	Kind     string `json:"kind"`
	Name     string `json:"name"`
	State    string `json:"state"`
	Mailbox  int    `json:"mailbox"`          // of an object: calls that run or wait
	Waiting  int    `json:"waiting"`          // of a session's entry: calls that wait for it
	Method   string `json:"method,omitempty"` // of a question or an answer: the method that was called
	Children []Node `json:"children,omitempty"`

	Blocked time.Duration `json:"blocked,omitempty"` // of an object: see Object.Blocked

	method rpc.Method // see nameMethods
}

// Tables counts the live entries of a vat, by kind, over all its sessions.
type Tables struct {
	Questions  int `json:"questions"`
	Answers    int `json:"answers"`
	Imports    int `json:"imports"`
	Exports    int `json:"exports"`
	Embargoes  int `json:"embargoes"`
	Provisions int `json:"provisions"`
	Promises   int `json:"promises"`
}

// Empty reports whether nothing is open.
func (t Tables) Empty() bool { return t == Tables{} }

// Tables counts the open entries.
func (v *Vat) Tables() (t Tables) {
	v.local.Loop.Run(func() {
		for _, s := range v.core.Sessions() {
			n := s.Counts()
			t.Questions += n.Questions
			t.Answers += n.Answers
			t.Imports += n.Imports
			t.Exports += n.Exports
			t.Embargoes += n.Embargoes
		}
		t.Provisions, t.Promises = v.core.Provisions(), v.local.Promises()
	})
	return t
}

// Tree returns the actors of the vat: its sessions, their entries, and the objects that Spawn has
// made. The id of an actor in ActorSystem is its path in the tree: the names, joined by slashes.
func (v *Vat) Tree() Node {
	root := Node{Kind: "vat", Name: "vat", State: "open"}
	v.local.Loop.Run(func() {
		for _, s := range v.core.Sessions() {
			n := sessionNode(s)
			n.Children = append(n.Children, v.entries(s, math.MaxInt)...)
			root.Children = append(root.Children, n)
		}
	})
	for _, n := range root.Children {
		v.nameMethods(n.Children)
	}
	objects := len(root.Children)
	for o := range v.Objects() {
		root.Children = append(root.Children, Node{Kind: "object", Name: o.Name, State: o.State, Mailbox: o.Calls.Used, Blocked: o.Blocked})
	}
	slices.SortFunc(root.Children[objects:], func(a, b Node) int { return strings.Compare(a.Name, b.Name) })
	return root
}

// sessionNode describes s, with its transport as the only child. It is called in a turn.
func sessionNode(s *session.Session) Node {
	name, connection, queued := peers.Actors(s)
	n := Node{Kind: "session", Name: name, State: "dialing"}
	if s.IsOpen() {
		n.State = "open"
	}
	if connection != "" {
		n.Children = []Node{{Kind: "transport", Name: connection, State: fmt.Sprintf("%d bytes queued", queued)}}
	}
	return n
}

// nameMethods sets the field Method of entries. It reads schemas, which takes too long for a turn.
func (v *Vat) nameMethods(entries []Node) {
	known := map[rpc.Method]string{{}: ""}
	for i := range entries {
		n := &entries[i]
		name, isKnown := known[n.method]
		if !isKnown {
			name = v.methodName(n.method)
			known[n.method] = name
		}
		n.Method = name
	}
}

func (v *Vat) methodName(m rpc.Method) string {
	named := v.schemas.nameOf(capnp.Method{InterfaceID: m.Interface, MethodID: m.Ordinal})
	return named.String()
}

// String draws the tree, with one actor per line.
func (n Node) String() string {
	var b strings.Builder
	n.draw(&b, "", "")
	return b.String()
}

func (n Node) draw(b *strings.Builder, first, rest string) {
	fmt.Fprintf(b, "%s%s  %s", first, n.Name, n.State)
	if n.Method != "" {
		fmt.Fprintf(b, " %s", n.Method)
	}
	if n.Mailbox > 0 {
		fmt.Fprintf(b, ", mailbox %d", n.Mailbox)
	}
	if n.Waiting > 0 {
		fmt.Fprintf(b, ", %d waiting", n.Waiting)
	}
	if n.Blocked >= time.Second {
		fmt.Fprintf(b, ", blocked for %v", n.Blocked.Round(time.Second))
	}
	b.WriteByte('\n')
	for i, c := range n.Children {
		if i == len(n.Children)-1 {
			c.draw(b, rest+"└── ", rest+"    ")
		} else {
			c.draw(b, rest+"├── ", rest+"│   ")
		}
	}
}
