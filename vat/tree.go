package vat

import (
	"cmp"
	"fmt"
	"strings"
	"time"
	"unicode"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/peers"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// A Node is an actor of a vat, with the actors below it.
type Node struct {
	Kind     string `json:"kind"`
	Name     string `json:"name"`
	ID       string `json:"id,omitempty"`   // the names from the vat down to this actor, joined by slashes; see Vat.PID
	Peer     string `json:"peer,omitempty"` // for a session: the other vat's name
	State    string `json:"state"`
	Mailbox  int    `json:"mailbox"`          // for an object: running or queued calls
	Waiting  int    `json:"waiting"`          // for a session's entry: calls queued on it
	Method   string `json:"method,omitempty"` // for a question or an answer: the method that was called
	Children []Node `json:"children,omitempty"`
	More     int    `json:"more,omitempty"` // children that Vat.Subtree omitted

	// Of an object:
	Blocked     time.Duration `json:"blocked,omitempty"` // see Object.Blocked
	Restarts    int           `json:"restarts,omitempty"`
	LastFailure string        `json:"lastFailure,omitempty"`
	FailedAt    time.Time     `json:"failedAt,omitzero"`
	Running     []RunningCall `json:"running,omitempty"` // the first few
	HeldBy      []string      `json:"heldBy,omitempty"`  // the peers that have a reference to it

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
	v.k.Local.Loop.Run(func() {
		for _, s := range v.k.Core.Sessions() {
			n := s.Counts()
			t.Questions += n.Questions
			t.Answers += n.Answers
			t.Imports += n.Imports
			t.Exports += n.Exports
			t.Embargoes += n.Embargoes
		}
		t.Provisions, t.Promises = v.k.Core.Provisions(), v.k.Local.Promises()
	})
	return t
}

// sessionNode describes s, with its transport as the only child. It is called in a turn.
func sessionNode(s *session.Session) Node {
	name, connection, queued := peers.Actors(s)
	n := Node{Kind: "session", Name: name, ID: name, Peer: peers.Label(s), State: "dialing"}
	if s.IsOpen() {
		n.State = "open"
	}
	if n.Peer == "" && peers.IsControl(s) {
		n.Peer = "control socket"
	}
	if connection != "" {
		n.Children = []Node{{Kind: "transport", Name: connection, ID: name + "/" + connection, State: fmt.Sprintf("%d bytes queued", queued)}}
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

// String draws the tree, with a line for each actor, and its last failure and running calls below it.
func (n Node) String() string {
	var b strings.Builder
	n.draw(&b, "", "")
	return b.String()
}

func (n Node) draw(b *strings.Builder, first, rest string) {
	fmt.Fprintf(b, "%s%s\n", first, singleLine(n.line()))
	inner := rest + "│ "
	if len(n.Children)+n.More == 0 {
		inner = rest + "  "
	}
	for _, line := range n.details() {
		fmt.Fprintf(b, "%s%s\n", inner, singleLine(line))
	}
	for i, c := range n.Children {
		if i == len(n.Children)-1 && n.More == 0 {
			c.draw(b, rest+"└── ", rest+"    ")
		} else {
			c.draw(b, rest+"├── ", rest+"│   ")
		}
	}
	if n.More > 0 {
		fmt.Fprintf(b, "%s└── and %d more\n", rest, n.More)
	}
}

// singleLine replaces line breaks and other control characters with spaces. Names and errors may have any text.
func singleLine(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.In(r, unicode.Cc, unicode.Zl, unicode.Zp) {
			return ' '
		}
		return r
	}, text)
}

// line describes the actor. It begins with what commands take as its id.
func (n Node) line() string {
	text := n.Name
	if n.Kind == "object" || n.Kind == propsKind {
		text = cmp.Or(n.ID, n.Name)
	}
	if n.Peer != "" && n.Name != "session/"+n.Peer {
		text += " (" + n.Peer + ")"
	}
	text += "  " + n.State
	if n.Method != "" {
		text += " " + n.Method
	}
	if n.Mailbox > 0 {
		text += fmt.Sprintf(", mailbox %d", n.Mailbox)
	}
	if n.Waiting > 0 {
		text += fmt.Sprintf(", %d waiting", n.Waiting)
	}
	if n.Blocked >= time.Second {
		text += fmt.Sprintf(", blocked for %v", n.Blocked.Round(time.Second))
	}
	if n.Restarts > 0 {
		text += fmt.Sprintf(", restarts %d", n.Restarts)
	}
	return text
}

// details returns the lines below that of the actor.
func (n Node) details() (lines []string) {
	if shown := min(len(n.HeldBy), maxHolders); shown > 0 {
		lines = append(lines, "held by "+strings.Join(n.HeldBy[:shown], ", "))
		if more := len(n.HeldBy) - shown; more > 0 {
			lines[0] += fmt.Sprintf(" and %d more", more)
		}
	}
	if n.LastFailure != "" {
		lines = append(lines, fmt.Sprintf("last failure at %s: %.300s", n.FailedAt.Format(time.DateTime), n.LastFailure))
	}
	for _, c := range n.Running {
		lines = append(lines, c.String())
	}
	return lines
}
