package narrow

import (
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// This file is the lender's side of permits. All of it runs in turns.

const (
	permitTime = capability.PermitWait - margin
	margin     = 500 * time.Millisecond // for the cancellation of running methods
)

// A loan is the permit of all calls that have gone to one peer with the same sources. It holds those that are membranes.
//
// A loan is settled once no call can run with it, which is what a revocation waits for. It has ended once the peer knows that, too,
// or is gone. A peer that takes no permits has a loan for each call: see [Table.Expose].
type loan struct {
	table   *Table
	sources []rpc.PermitSource // nil once it is settled

	peer  *peer // nil if the loan is for a call
	id    uint64
	key   string      // in peer.bySources
	term  *term       // decides how long the loan lasts
	timer *time.Timer // see awaitEnd; may be nil

	call *session.Response // see Table.Expose; nil once the call has ended in this vat

	why       error // of the withdrawal; nil before
	isBranch  bool
	isExposed bool // A call with it has reached a vat that takes no permits.
	isAsking  bool // A call of withdraw is open.
	isUntold  bool // It is withdrawn, and the peer may not know that yet.
}

// A lending has the unsettled loans of one source.
type lending struct {
	serial  uint64
	loans   map[*loan]bool
	waiters []func()
}

// Lend implements session.Lender.
func (t *Table) Lend(to *session.Session, c *session.Call) (*rpc.Permit, error) {
	if err := c.Caller.Permits().Ended(); err != nil || !to.TakesPermits() || !to.IsOpen() {
		return nil, err
	}
	sources := t.appendSources(make([]rpc.PermitSource, 0, 4), c)
	if len(sources) == 0 {
		return nil, nil
	}
	return t.peerOf(to).loanOf(sources).use()
}

// appendSources appends the sources of the permits of c, except for those of other vats in the process.
func (t *Table) appendSources(sources []rpc.PermitSource, c *session.Call) []rpc.PermitSource {
	for p := c.Caller.Permits(); p != nil; p = p.Next {
		m, _ := p.Source.(*session.Membrane)
		b, _ := p.Source.(*borrowed)
		if m != nil && m.IsIn(t.core) || b != nil && b.peer.table == t {
			sources = append(sources, p.Source)
		}
	}
	return sources
}

func (t *Table) lendingOf(source rpc.PermitSource) *lending {
	if t.lent[source] == nil {
		t.lent[source] = &lending{serial: t.nextID(), loans: map[*loan]bool{}}
	}
	return t.lent[source]
}

func (t *Table) nextID() uint64 {
	t.lastID++
	return t.lastID
}

func (t *Table) newLoan(sources []rpc.PermitSource) *loan {
	l := &loan{table: t, sources: slices.Clone(sources)}
	for _, s := range sources {
		t.lendingOf(s).loans[l] = true
		if m, ok := s.(*session.Membrane); ok {
			m.Hold()
		}
	}
	return l
}

// loanOf returns the peer's loan of these sources, which it creates if need be.
func (p *peer) loanOf(sources []rpc.PermitSource) *loan {
	t, key := p.table, make([]byte, 0, 32)
	for _, s := range sources {
		key = binary.LittleEndian.AppendUint64(key, t.lendingOf(s).serial)
	}
	if l := p.bySources[string(key)]; l != nil {
		return l
	}
	l := t.newLoan(sources)
	l.peer, l.id, l.key, l.term = p, t.nextID(), string(key), p.joinTerm(sources)
	p.loans[l.id], p.bySources[l.key] = l, l
	p.session.CountPermits(1)
	p.awaitTick()
	return l
}

// use returns the permit for one more call or gate. It fails if the permit has no time left.
func (l *loan) use() (*rpc.Permit, error) {
	l.peer.used[l] = true
	if l.term.untold == 0 {
		if err := l.term.extend(); err != nil {
			return nil, err
		}
	}
	return &rpc.Permit{ID: l.id, Term: l.term.id, End: stampAt(l.peer.session.Clock, l.term.until)}, nil
}

// HasLent implements session.Lender.
func (t *Table) HasLent(source rpc.PermitSource) bool { return t.lent[source] != nil }

// Withdraw implements session.Lender.
func (t *Table) Withdraw(source rpc.PermitSource, why error) {
	if !t.HasLent(source) {
		return
	}
	for l := range t.lent[source].loans {
		if l.call != nil {
			cancel(l.call, why)
		} else if p := l.peer; p != nil && l.why == nil && p.session.IsOpen() {
			l.why, l.isUntold, p.withdrawn[l], p.untold[l] = why, true, true, true
			l.term.untold++
			l.awaitEnd()
			l.ask()
		}
	}
}

func cancel(r *session.Response, why error) { r.Cancel(fault.ExceptionOf(why).AfterRun()) }

// ask asks the peer to return l. After an error, the next tick asks again.
func (l *loan) ask() {
	if l.isAsking || l.hasEnded() {
		return
	}
	l.isAsking = true
	release(callVat(l.peer.session, withdrawMethod, l.writeWithdrawal, nil, func(_ capnp.Struct, err error) {
		if l.isAsking = false; err == nil {
			l.end()
		}
	}))
}

func (l *loan) writeWithdrawal(s capnp.Struct) error {
	p, why := vatnet.Narrowing_withdraw_Params(s), fault.ExceptionOf(l.why).ForStranger()
	p.SetPermit(l.id)
	p.SetType(uint16(why.Type))
	err := p.SetReason(why.Reason)
	if i := slices.IndexFunc(why.Details, func(d rpc.Detail) bool { return d.ID == errcode.CodeID }); i >= 0 {
		err = errors.Join(err, p.SetCode(why.Details[i].Data))
	}
	return err
}

// markTold records that the peer no longer extends l with its term.
func (l *loan) markTold() {
	if l.isUntold {
		l.isUntold = false
		l.term.untold--
		delete(l.peer.untold, l)
	}
}

// awaitEnd settles l when it has run out. The caller makes sure that the peer doesn't extend it any more.
func (l *loan) awaitEnd() {
	if l.timer != nil {
		return
	}
	expire := func() {
		if l.peer.session.IsOpen() { // The peer has yet to learn why.
			l.settle()
		} else {
			l.end()
		}
	}
	l.timer = l.table.after(time.Until(l.term.until.Add(margin)), func() {
		if l.isExposed && !l.hasEnded() {
			l.timer = l.table.after(lostCallTime, expire)
		} else {
			expire()
		}
	})
}

// settle records that no call can run with l any more.
func (l *loan) settle() {
	t, sources := l.table, l.sources
	if sources == nil {
		return
	}
	l.sources = nil
	if l.peer != nil {
		delete(l.peer.bySources, l.key)
	}
	for _, s := range sources {
		x := t.lent[s]
		if delete(x.loans, l); len(x.loans) == 0 {
			delete(t.lent, s)
			for _, f := range x.waiters {
				f()
			}
		}
		switch s := s.(type) {
		case *session.Membrane:
			s.Release()
		case *borrowed:
			s.noteIfUnused()
		}
	}
}

func (l *loan) hasEnded() bool { return l.peer.loans[l.id] != l }

func (l *loan) end() {
	if l.hasEnded() {
		return
	}
	p := l.peer
	l.markTold()
	delete(p.loans, l.id)
	delete(p.used, l)
	delete(p.withdrawn, l)
	p.leaveTerm(l.term)
	p.session.CountPermits(-1)
	if l.timer != nil {
		l.timer.Stop()
	}
	l.settle()
}

// whenReturned calls f once no other vat has source, which has ended.
func (t *Table) whenReturned(source rpc.PermitSource, f func()) {
	if x := t.lent[source]; x != nil {
		x.waiters = append(x.waiters, f)
	} else {
		f()
	}
}
