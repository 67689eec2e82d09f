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
	renewal    = 1500 * time.Millisecond
	maxRenewed = 1024 // loans in one call of renew

	drift    = 1000             // Two clocks differ by at most one part in so many.
	clockAge = 10 * time.Minute // A session that is in use asks for the peer's clock this often.
)

// A peer has the permits between this vat and another one, in both directions.
type peer struct {
	table   *Table
	session *session.Session

	loans     map[uint64]*loan // by ID
	bySources map[string]*loan // by the serials of their sources, until they are settled
	timer     *time.Timer      // calls tick; nil without loans
	renewals  int              // open calls of renew
	isDue     bool             // The next one follows at once.
	kept      map[uint64]bool  // see answerClosing; nil before

	borrowed map[uint64]*borrowed // by the peer's ID

	asked, finishing finishing // see stop.go
	isRefusing       bool
}

// A loan is the permit of all calls that have gone to one peer with the same sources. It holds those that are membranes.
type loan struct {
	peer    *peer
	id      uint64
	key     string             // in peer.bySources
	sources []rpc.PermitSource // nil once it is settled
	until   time.Time          // The peer's permit ends before this.
	uses    uint64             // calls and gates so far

	isBranch bool
	calls    map[*session.Response]bool // the open ones, only if the peer takes no permits

	why      error       // of the withdrawal; nil before
	isAsking bool        // A call of withdraw is open.
	timer    *time.Timer // see awaitEnd; may be nil
}

// A lending has the unsettled loans of one source.
type lending struct {
	serial  uint64
	loans   map[*loan]bool
	waiters []func()
}

func (t *Table) peerOf(s *session.Session) *peer {
	p := t.peers[s]
	if p == nil {
		p = &peer{table: t, session: s, loans: map[uint64]*loan{}, bySources: map[string]*loan{}, borrowed: map[uint64]*borrowed{}}
		t.peers[s] = p
	}
	return p
}

// Lend implements session.Lender.
func (t *Table) Lend(to *session.Session, c *session.Call) (*rpc.Permit, error) {
	if err := c.Caller.Permits().Ended(); err != nil || !to.IsOpen() {
		return nil, err
	}
	sources := make([]rpc.PermitSource, 0, 4)
	for p := c.Caller.Permits(); p != nil; p = p.Next {
		m, _ := p.Source.(*session.Membrane)
		b, _ := p.Source.(*borrowed)
		if m != nil && m.IsIn(t.core) || b != nil && b.peer.table == t { // The others belong to another vat of the process.
			sources = append(sources, p.Source)
		}
	}
	if len(sources) == 0 {
		return nil, nil
	}
	l := t.peerOf(to).loanOf(sources)
	if !to.TakesPermits() {
		l.watch(c.Results)
		return nil, nil
	}
	l.uses++
	return &rpc.Permit{ID: l.id, End: l.extend()}, nil
}

func (p *peer) loanOf(sources []rpc.PermitSource) *loan {
	t, key := p.table, make([]byte, 0, 32)
	for _, s := range sources {
		if t.lent[s] == nil {
			t.lastID++
			t.lent[s] = &lending{serial: t.lastID, loans: map[*loan]bool{}}
		}
		key = binary.LittleEndian.AppendUint64(key, t.lent[s].serial)
	}
	if l := p.bySources[string(key)]; l != nil {
		return l
	}
	t.lastID++
	l := &loan{peer: p, id: t.lastID, key: string(key), sources: slices.Clone(sources)}
	for _, s := range sources {
		t.lent[s].loans[l] = true
		if m, ok := s.(*session.Membrane); ok {
			m.Hold()
		}
	}
	p.loans[l.id], p.bySources[l.key] = l, l
	p.session.CountPermits(1)
	p.awaitTick()
	return l
}

// longest returns the latest end that the sources of l allow now.
func (l *loan) longest() time.Time {
	now, left := time.Now(), permitTime
	for _, s := range l.sources {
		if b, ok := s.(*borrowed); ok {
			left = min(left, b.left())
		} else if m := s.(*session.Membrane); m.MayLend != nil && !m.MayLend() {
			return l.until
		}
	}
	return now.Add(left)
}

// extend extends l as far as possible, and returns its end by the peer's clock.
func (l *loan) extend() time.Duration {
	if until := l.longest(); until.After(l.until) {
		l.until = until
	}
	return stampAt(l.peer.session.Clock, l.until)
}

// stampAt returns a stamp that the peer's clock has reached by the time t, or 0. A message's delay only makes it smaller.
func stampAt(c session.PeerClock, t time.Time) time.Duration {
	if t.Before(c.At) {
		return 0
	}
	d := t.Sub(c.At)
	return c.Stamp + d - d/drift
}

// watch is for a peer that takes no permits. Its loan only gives the cancellation of a call time to arrive.
func (l *loan) watch(r *session.Response) {
	if l.calls == nil {
		l.calls = map[*session.Response]bool{}
	}
	l.calls[r] = true
	r.WhenEnded(func(failure *rpc.Exception) {
		if delete(l.calls, r); failure != nil {
			l.until = time.Now().Add(permitTime)
		}
	})
}

func (p *peer) awaitTick() {
	if p.timer == nil && len(p.loans) > 0 && p.session.IsOpen() {
		p.timer = p.table.after(renewal, p.tick)
	}
}

func (p *peer) tick() {
	p.timer = nil
	for _, l := range p.loans {
		if l.why != nil {
			l.ask()
		} else if !p.session.TakesPermits() && len(l.calls) == 0 && time.Now().After(l.until) {
			l.end()
		}
	}
	p.renew()
	p.awaitTick()
}

// renew extends all loans. While the peer doesn't answer, they run out.
func (p *peer) renew() {
	if p.isDue = p.renewals > 0; p.isDue || !p.session.TakesPermits() || !p.session.IsOpen() {
		return
	}
	var all []*loan
	for _, l := range p.loans {
		if l.why == nil {
			all = append(all, l)
		}
	}
	for some := range slices.Chunk(all, maxRenewed) {
		p.sendRenew(some)
	}
}

func (p *peer) sendRenew(all []*loan) {
	p.renewals++
	uses := make([]uint64, len(all))
	write := func(s capnp.Struct) error {
		list, err := vatnet.Narrowing_renew_Params(s).NewPermits(int32(2 * len(all)))
		for i := 0; i < len(all) && err == nil; i++ {
			list.Set(2*i, all[i].id)
			list.Set(2*i+1, uint64(all[i].extend()))
			uses[i] = all[i].uses
		}
		return err
	}
	release(callVat(p.session, renewMethod, write, nil, func(s capnp.Struct, err error) {
		if p.renewals--; err != nil {
			return
		}
		results, now := vatnet.Narrowing_renew_Results(s), time.Now()
		if stamp := time.Duration(results.Clock()); stamp > stampAt(p.session.Clock, now) {
			p.session.Clock = session.PeerClock{Stamp: stamp, At: now}
		}
		isUnused, _ := results.IsUnused()
		for i := range min(len(all), isUnused.Len()) {
			if isUnused.At(i) && all[i].uses == uses[i] {
				all[i].end()
			}
		}
		if p.isDue {
			p.renew()
		}
	}))
}

// Opened implements session.Lender. It keeps the error from drift small, also in sessions that have had no permit for days.
func (t *Table) Opened() {
	if t.clocks != nil {
		return
	}
	t.clocks = t.after(clockAge, func() {
		t.clocks = nil
		for _, s := range t.core.SessionsWhere((*session.Session).TakesPermits) {
			if t.Opened(); !s.IsUnused() {
				t.peerOf(s).sendRenew(nil)
			}
		}
	})
}

// HasLent implements session.Lender.
func (t *Table) HasLent(source rpc.PermitSource) bool { return t.lent[source] != nil }

// Withdraw implements session.Lender.
func (t *Table) Withdraw(source rpc.PermitSource, why error) {
	if !t.HasLent(source) {
		return
	}
	for l := range t.lent[source].loans {
		if l.why == nil {
			l.why = why
			cancelAll(l.calls, why)
			l.awaitEnd()
			t.core.Later(l.ask) // behind the cancellations of the calls
		}
	}
}

func cancelAll(calls map[*session.Response]bool, why error) {
	for r := range calls {
		r.Cancel(fault.ExceptionOf(why).AfterRun())
	}
}

// ask asks the peer to return l. The permit runs out before a vat of 40003adb could confirm that for its tail calls, so it isn't asked.
func (l *loan) ask() {
	switch s := l.peer.session; {
	case l.isAsking || l.hasEnded() || !s.IsOpen():
	case s.TakesPermits():
		l.isAsking = true
		release(callVat(s, withdrawMethod, l.writeWithdrawal, nil, func(_ capnp.Struct, err error) {
			if l.isAsking = false; err == nil {
				l.end()
			}
		}))
	case s.IsForeign():
		l.isAsking = true
		s.RoundTrip(l.end)
	}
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

// awaitEnd settles l when it has run out. It isn't extended any more. A peer that is still there has yet to learn why.
func (l *loan) awaitEnd() {
	expire := func() {
		if s := l.peer.session; s.IsOpen() && s.TakesPermits() {
			l.settle()
		} else {
			l.end()
		}
	}
	if left := time.Until(l.until.Add(margin)); left <= 0 {
		expire()
	} else if l.timer == nil {
		l.timer = l.peer.table.after(left, expire)
	}
}

// settle records that no call can run with l any more.
func (l *loan) settle() {
	t, sources := l.peer.table, l.sources
	if sources == nil {
		return
	}
	l.sources = nil
	delete(l.peer.bySources, l.key)
	for _, s := range sources {
		x := t.lent[s]
		if delete(x.loans, l); len(x.loans) == 0 {
			delete(t.lent, s)
			for _, f := range x.waiters {
				f()
			}
		}
		if m, ok := s.(*session.Membrane); ok {
			m.Release()
		}
	}
}

func (l *loan) hasEnded() bool { return l.peer.loans[l.id] != l }

func (l *loan) end() {
	if l.hasEnded() {
		return
	}
	delete(l.peer.loans, l.id)
	l.peer.session.CountPermits(-1)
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

// lose is called when the session has ended. The peer may not know that.
func (p *peer) lose() {
	delete(p.table.peers, p.session)
	for _, b := range p.borrowed {
		b.close(p.session.Err())
	}
	for _, l := range p.loans {
		if p.kept != nil && !p.kept[l.id] {
			l.end()
		} else {
			l.awaitEnd()
		}
	}
}
