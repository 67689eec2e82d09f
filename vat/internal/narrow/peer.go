package narrow

import (
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// A peer has the permits between this vat and another one, in both directions. It belongs to the loop, and ends with its session.
type peer struct {
	table   *Table
	session *session.Session

	// What this vat has lent.
	loans     map[uint64]*loan // by ID
	bySources map[string]*loan // by the serials of their sources, until they are settled
	withdrawn map[*loan]bool   // those that haven't ended
	terms     map[limit]*term
	kept      map[uint64]bool // see answerClosing; nil before

	// What the next calls of renew have to list.
	due        map[*term]bool
	used       map[*loan]bool
	untold     map[*loan]bool
	timer      *time.Timer // calls tick; nil without loans
	isRenewing bool        // A call of renew is open.

	// What this vat has borrowed, by the peer's IDs.
	borrowed      map[uint64]*borrowed
	borrowedTerms map[uint64]*borrowedTerm
	unused        map[uint64]bool // permits that have been unused since the last renewal

	asked, finishing finishing // see stop.go
	isRefusing       bool
}

// peerOf returns the peer of s, which must not have ended.
func (t *Table) peerOf(s *session.Session) *peer {
	p := t.peers[s]
	if p == nil {
		p = &peer{
			table: t, session: s,
			loans: map[uint64]*loan{}, bySources: map[string]*loan{}, withdrawn: map[*loan]bool{}, terms: map[limit]*term{},
			due: map[*term]bool{}, used: map[*loan]bool{}, untold: map[*loan]bool{},
			borrowed: map[uint64]*borrowed{}, borrowedTerms: map[uint64]*borrowedTerm{}, unused: map[uint64]bool{},
		}
		t.peers[s] = p
	}
	return p
}

// EndSession ends the permits between this vat and the peer of s, in the turn that ends s. The peer may not know of that end, so its
// loans have to run out, unless it has returned them.
func (t *Table) EndSession(s *session.Session) {
	p := t.peers[s]
	if p == nil {
		return
	}
	delete(t.peers, s)
	for _, b := range p.borrowed {
		b.close(s.Err())
		b.forget()
	}
	for _, l := range p.loans {
		if l.sources == nil || p.kept != nil && !p.kept[l.id] {
			l.end()
		} else {
			l.awaitEnd()
		}
	}
}

// ReturnPermits ends the permits of a closing vat, and tells their lenders. Otherwise revocations would wait until they have run out.
func (t *Table) ReturnPermits() {
	t.local.Loop.Run(func() {
		t.isClosing = true
		for _, p := range t.peers {
			if len(p.borrowed) > 0 {
				release(callVat(p.session, closingMethod, p.closeBorrowed, nil, func(capnp.Struct, error) {}))
			}
		}
	})
}

func (p *peer) closeBorrowed(s capnp.Struct) error {
	var kept []uint64
	for id, b := range p.borrowed {
		if b.close(session.ErrShutdown); p.table.HasLent(b) {
			kept = append(kept, id)
		}
	}
	return writeList(vatnet.Narrowing_closing_Params(s).NewKept, kept)
}

// answerClosing notes that a peer has ended all its permits, except for those that it has lent on.
func (p *peer) answerClosing(c *session.Call, params vatnet.Narrowing_closing_Params) error {
	kept, err := params.Kept()
	if err != nil {
		return err
	}
	p.kept = map[uint64]bool{}
	for i := range kept.Len() {
		if p.loans[kept.At(i)] != nil {
			p.kept[kept.At(i)] = true
		}
	}
	return returnResults(c, nil, nil)
}
