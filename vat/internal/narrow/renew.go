package narrow

import (
	"errors"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// This file renews loans. A renewal lists terms, and only those loans that have changed, so an idle loan costs nothing.

const (
	renewal   = 1500 * time.Millisecond
	maxListed = 1024 // entries in each list of a call of renew

	drift    = 1000             // Two clocks differ by at most one part in so many.
	clockAge = 10 * time.Minute // A session that is in use asks for the peer's clock this often.
)

// A term is the common end of a peer's loans with the same limit.
//
// Extending a term extends all of its loans that the peer regards as valid. So while the peer may not know of a withdrawal, only a
// renewal that lists the withdrawn loan may extend the term.
type term struct {
	id     uint64
	limit  limit
	until  time.Time // The peer's permits end before this.
	loans  int
	untold int // loans with isUntold
}

// A limit says for how long this vat may lend. Limits are comparable.
type limit interface {
	timeLeft() (time.Duration, error)
}

type (
	noLimit    struct{}
	ownerLimit struct{ owner capability.LinkOwner }
	bothLimits [2]limit
)

func (noLimit) timeLeft() (time.Duration, error)      { return permitTime, nil }
func (o ownerLimit) timeLeft() (time.Duration, error) { return permitTime, o.owner.MayLend() }

func (b bothLimits) timeLeft() (time.Duration, error) {
	first, err := b[0].timeLeft()
	if err != nil {
		return 0, err
	}
	second, err := b[1].timeLeft()
	return min(first, second), err
}

// joinTerm counts one more loan in the term for these sources.
func (p *peer) joinTerm(sources []rpc.PermitSource) *term {
	var all limit = noLimit{}
	for _, s := range sources {
		if b, ok := s.(*borrowed); ok {
			all, b.term.lentTo[p] = bothLimits{all, b.term}, true
		} else if owner := s.(*session.Membrane).LinkOwner; owner != nil {
			all = bothLimits{all, ownerLimit{owner}}
		}
	}
	if p.terms[all] == nil {
		p.terms[all] = &term{id: p.table.nextID(), limit: all}
	}
	p.terms[all].loans++
	return p.terms[all]
}

func (p *peer) leaveTerm(x *term) {
	if x.loans--; x.loans == 0 {
		delete(p.terms, x.limit)
		delete(p.due, x)
	}
}

// extend extends x as far as its limit allows. It fails if x has run out and can't be extended.
func (x *term) extend() error {
	now := time.Now()
	left, err := x.limit.timeLeft()
	if until := now.Add(left); err == nil && until.After(x.until) {
		x.until = until
	}
	if x.until.After(now) {
		return nil
	}
	return err
}

// stampAt returns a stamp that the peer's clock has reached by the time t, or 0. A message's delay only makes it smaller.
func stampAt(c session.PeerClock, t time.Time) time.Duration {
	if t.Before(c.At) {
		return 0
	}
	d := t.Sub(c.At)
	return c.Stamp + d - d/drift
}

func (p *peer) awaitTick() {
	if p.timer == nil && len(p.loans) > 0 && p.session.IsOpen() {
		p.timer = p.table.after(renewal, p.tick)
	}
}

func (p *peer) tick() {
	p.timer = nil
	if !p.session.IsOpen() {
		return
	}
	for l := range p.withdrawn {
		l.ask()
	}
	p.renew()
	p.awaitTick()
}

// renew extends all terms. While the peer doesn't answer, they run out.
func (p *peer) renew() {
	for _, x := range p.terms {
		p.due[x] = true
	}
	p.sendRenew()
}

// sendRenew calls renew, unless a call is open. Further calls follow until the lists are empty.
func (p *peer) sendRenew() {
	if p.isRenewing || !p.session.IsOpen() {
		return
	}
	p.isRenewing = true
	var terms []uint64
	used, withdrawn := take(p.used), take(p.untold)
	if len(p.untold) == 0 {
		for _, x := range take(p.due) {
			_ = x.extend() // Otherwise it runs out.
			terms = append(terms, x.id, uint64(stampAt(p.session.Clock, x.until)))
		}
	}
	write := func(s capnp.Struct) error {
		params := vatnet.Narrowing_renew_Params(s)
		return errors.Join(
			writeList(params.NewTerms, terms), writeList(params.NewUsed, idsOf(used)), writeList(params.NewWithdrawn, idsOf(withdrawn)))
	}
	release(callVat(p.session, renewMethod, write, nil, func(s capnp.Struct, err error) {
		p.isRenewing = false
		if err != nil { // The next tick tries again.
			putBack(p.used, used)
			putBack(p.untold, withdrawn)
			return
		}
		for _, l := range withdrawn {
			l.markTold()
		}
		if hasMore := p.readRenewal(vatnet.Narrowing_renew_Results(s)); hasMore || len(p.due) > 0 || len(used) == maxListed {
			p.sendRenew()
		}
	}))
}

// readRenewal ends the loans that the peer has returned, and reports whether it may have more.
func (p *peer) readRenewal(results vatnet.Narrowing_renew_Results) (hasMore bool) {
	now := time.Now()
	if stamp := time.Duration(results.Clock()); stamp > stampAt(p.session.Clock, now) {
		p.session.Clock = session.PeerClock{Stamp: stamp, At: now}
	}
	before := len(p.loans)
	unused, _ := results.Unused()
	for i := range min(unused.Len(), maxListed) {
		if l := p.loans[unused.At(i)]; l != nil && !p.used[l] { // Otherwise the peer may have got it again since.
			l.end()
		}
	}
	return unused.Len() == maxListed && len(p.loans) < before
}

// take removes up to maxListed elements from a set.
func take[T comparable](set map[T]bool) (some []T) {
	for x := range set {
		if len(some) == maxListed {
			break
		}
		some = append(some, x)
		delete(set, x)
	}
	return some
}

func putBack(set map[*loan]bool, some []*loan) {
	for _, l := range some {
		if !l.hasEnded() {
			set[l] = true
		}
	}
}

func idsOf(loans []*loan) (ids []uint64) {
	for _, l := range loans {
		ids = append(ids, l.id)
	}
	return ids
}

func writeList(newList func(int32) (capnp.UInt64List, error), values []uint64) error {
	list, err := newList(int32(len(values)))
	for i := 0; i < len(values) && err == nil; i++ {
		list.Set(i, values[i])
	}
	return err
}

// Opened implements session.Lender. It keeps the error from drift small, also in sessions that have had no permit for days.
func (t *Table) Opened() {
	if t.clocks != nil {
		return
	}
	t.clocks = t.after(clockAge, func() {
		t.clocks = nil
		for _, s := range t.core.SessionsWhere((*session.Session).TakesPermits) {
			if t.Opened(); s.IsOpen() && !s.IsUnused() {
				t.peerOf(s).sendRenew()
			}
		}
	})
}

// answerRenew is the borrower's side.
func (p *peer) answerRenew(c *session.Call, params vatnet.Narrowing_renew_Params) error {
	terms, err1 := params.Terms()
	used, err2 := params.Used()
	withdrawn, err3 := params.Withdrawn()
	if err := errors.Join(err1, err2, err3); err != nil {
		return err
	}
	if terms.Len() > 2*maxListed || used.Len() > maxListed || withdrawn.Len() > maxListed || len(p.unused) > len(p.borrowed)+2*maxListed {
		return errors.New("a renewal lists too many permits")
	}
	for i := range withdrawn.Len() { // first, so that they aren't extended
		if b := p.borrowed[withdrawn.At(i)]; b != nil {
			b.close(errWithdrawn)
		}
	}
	next := map[*peer]bool{}
	for i := 0; i+1 < terms.Len(); i += 2 {
		if x := p.borrowedTerms[terms.At(i)]; x != nil {
			x.extend(time.Duration(terms.At(i + 1)))
			x.passOn(next)
		}
	}
	for to := range next {
		to.renew()
	}
	for i := range used.Len() { // A call that was refused has left no trace here.
		if b := p.borrowed[used.At(i)]; b == nil || b.isUnused() {
			p.unused[used.At(i)] = true
		}
	}
	return returnResults(c, nil, func(s capnp.Struct) error {
		results := vatnet.Narrowing_renew_Results(s)
		results.SetClock(uint64(p.table.clock()))
		return writeList(results.NewUnused, p.returnUnused())
	})
}

// returnUnused ends up to maxListed permits that no call, branch or loan uses, and returns their IDs.
func (p *peer) returnUnused() (ids []uint64) {
	for id := range p.unused {
		if len(ids) == maxListed {
			break
		}
		b := p.borrowed[id]
		if b == nil || b.isUnused() {
			ids = append(ids, id)
		}
		if b != nil && b.isUnused() {
			b.close(errUnused)
			b.forget()
		}
		delete(p.unused, id)
	}
	return ids
}
