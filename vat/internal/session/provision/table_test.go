package provision

import (
	"fmt"
	"slices"
	"testing"

	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// TestHandoff shows who gets a capability of the host, and when. Bob introduces Alice to it.
func TestHandoff(t *testing.T) {
	alice, bob := rpc.VatID("alice"), rpc.VatID("bob")
	forwarded := rpc.Completion{Recipient: alice, Forwards: []rpc.Forward{{To: "dave"}}}
	for _, tt := range []struct {
		name  string
		steps func(h *host)
		want  []string
	}{
		{"Accept comes last", func(h *host) { h.provide(alice); h.accept(alice, "") }, []string{"claimed", "alice gets it"}},
		{"Accept comes first", func(h *host) { h.accept(alice, ""); h.provide(alice) }, []string{"claimed", "alice gets it"}},
		{"Accept waits for its Disembargo", func(h *host) { h.provide(alice); h.accept(alice, "e"); h.lift("other") }, []string{"claimed", "claimed"}},
		{"Disembargo comes last", func(h *host) { h.provide(alice); h.accept(alice, "e"); h.lift("e") }, []string{"claimed", "claimed", "alice gets it"}},
		{"Disembargo comes before the Accept", func(h *host) { h.provide(alice); h.lift("e"); h.accept(alice, "e") }, []string{"claimed", "alice gets it"}},
		{"another vat knows the nonce", func(h *host) { h.provide(alice); h.accept("eve", "") },
			[]string{"counted: the provision is for another vat", "eve is refused: the provision is for another vat"}},
		{"Alice has forwarded the contact", func(h *host) { h.provide(alice); h.acceptWith("dave", "", forwarded) }, []string{"claimed", "dave gets it"}},
		{"Alice has forwarded the contact to another vat", func(h *host) { h.provide(alice); h.acceptWith("eve", "", forwarded) },
			[]string{"counted: the provision is for another vat", "eve is refused: the provision is for another vat"}},
		{"Bob withdraws it before the Accept", func(h *host) { h.provide(alice); h.withdraw(); h.accept(alice, "") },
			[]string{"released", "alice is refused: withdrawn"}},
		{"Bob is lost", func(h *host) { h.accept(alice, ""); h.WithdrawAll(bob, errWithdrawn) }, []string{"alice is refused: withdrawn"}},
		{"another introducer is lost", func(h *host) { h.accept(alice, ""); h.WithdrawAll("dave", errWithdrawn) }, nil},
		{"Disembargo does not come", func(h *host) { h.provide(alice); h.accept(alice, "e"); h.expire() },
			[]string{"claimed", "alice is refused: the capability was not provided in time: Limits.Handoff"}},
		{"Provide does not come", func(h *host) { h.accept(alice, ""); h.expire() },
			[]string{"alice is refused: the capability was not provided in time: Limits.Handoff"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			h := newHost()
			tt.steps(h)
			if !slices.Equal(h.log, tt.want) {
				t.Errorf("the host has done %q, want %q", h.log, tt.want)
			}
			h.WithdrawAll(bob, errWithdrawn)
			if h.Len() > 0 || len(h.deadlines) > 0 || len(h.embargoed) > 0 {
				t.Errorf("%d provisions, %d deadlines and %d embargoes are left", h.Len(), len(h.deadlines), len(h.embargoed))
			}
		})
	}
}

// TestBounds sends too many Accepts and Disembargoes for one provision, and then withdraws very many provisions.
func TestBounds(t *testing.T) {
	const tooMany = 10
	h := newHost()
	for range maxWaiting + tooMany {
		h.accept("alice", "")
	}
	if len(h.log) != tooMany {
		t.Errorf("%d Accepts were refused, want %d", len(h.log), tooMany)
	}
	h.provide("alice")
	for n := range h.Embargoes + tooMany {
		if ok := h.Lift(introduction, fmt.Sprint(n)); ok != (n < h.Embargoes) {
			t.Errorf("Lift returns %v for Disembargo %d, and the limit is %d", ok, n, h.Embargoes)
		}
	}
	for n := range maxEnded + tooMany {
		h.Withdraw(rpc.Introduction{Introducer: "bob", Nonce: rpc.Nonce{2, byte(n), byte(n >> 8)}}, errWithdrawn)
	}
	if len(h.Ended.reasons) != maxEnded || len(h.Ended.keys) != maxEnded {
		t.Errorf("%d provisions are remembered after their end, want %d", len(h.Ended.reasons), maxEnded)
	}
}

var (
	introduction = rpc.Introduction{Introducer: "bob", Nonce: rpc.Nonce{1}}
	errWithdrawn = &rpc.Exception{Reason: "withdrawn"}
)

// A host has a table, and records what becomes of a capability.
type host struct {
	*Table
	log       []string
	deadlines map[int]func()
	embargoed map[*accepter]bool
}

func newHost() *host {
	h := &host{deadlines: map[int]func(){}, embargoed: map[*accepter]bool{}}
	last := 0
	h.Table = &Table{
		Ended: new(Ended), Embargoes: 4,
		Await:   func(expire func()) int { last++; h.deadlines[last] = expire; return last },
		Cancel:  func(deadline int) { delete(h.deadlines, deadline) },
		Refused: func(_ *Accept, err error) { h.add("counted: %v", err) },
	}
	return h
}

func (h *host) add(format string, args ...any) { h.log = append(h.log, fmt.Sprintf(format, args...)) }

func (h *host) provide(recipient rpc.VatID) {
	h.Provide(introduction, recipient, offer{h}, func() { h.add("claimed") })
}
func (h *host) lift(embargo string) { h.Lift(introduction, embargo) }
func (h *host) withdraw()           { h.Withdraw(introduction, errWithdrawn) }

func (h *host) accept(by rpc.VatID, embargo string) { h.acceptWith(by, embargo, rpc.Completion{}) }

func (h *host) acceptWith(by rpc.VatID, embargo string, c rpc.Completion) {
	c.Introducer, c.Nonce = introduction.Introducer, introduction.Nonce
	h.Accept(Accept{Accepter: &accepter{h, by}, By: by, Completion: &c, Embargo: embargo})
}

func (h *host) expire() {
	for _, expire := range h.deadlines {
		expire()
	}
}

// An offer is the capability that Bob provides.
type offer struct{ h *host }

func (o offer) Put(graph.Message)       {}
func (o offer) Hold() graph.Destination { return o }
func (o offer) Next() graph.Destination { return &graph.Broken{} }
func (o offer) Release()                { o.h.add("released") }

type accepter struct {
	h  *host
	by rpc.VatID
}

func (a *accepter) Deliver(graph.Destination) { a.h.add("%s gets it", a.by) }
func (a *accepter) Refuse(err error)          { a.h.add("%s is refused: %v", a.by, err) }
func (a *accepter) Embargoed() Embargo        { a.h.embargoed[a] = true; return a }
func (a *accepter) Lift(c graph.Destination)  { a.Deliver(c); a.Remove() }
func (a *accepter) Remove()                   { delete(a.h.embargoed, a) }
