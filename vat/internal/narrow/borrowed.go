package narrow

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// A borrowed is a peer's loan as this vat sees it. Its atomic fields, and those of its term, decide whether a method may run, so that
// none begins after a pause of the process. The rest belongs to the loop, and only serves to cancel calls promptly and to find out when
// the permit is unused.
type borrowed struct {
	peer *peer
	id   uint64
	term *borrowedTerm
	why  atomic.Pointer[error] // of close; nil before

	calls  map[*session.Response]bool // the open ones that have come with it
	branch *Guard                     // may be nil

	isExposed bool // The lender has been told: see loan.expose.
}

// A borrowedTerm is a peer's term as this vat sees it. It lapses when its end has passed, and a renewal revives it, because the lender
// may only have been slow. Calls that were running are canceled by then, but branches remain.
type borrowedTerm struct {
	peer  *peer
	id    uint64
	end   atomic.Int64          // by Table.clock
	watch atomic.Pointer[watch] // nil before the first extension

	permits  map[*borrowed]bool
	holding  map[*borrowed]bool // Calls wait at their branches for a renewal.
	lentTo   map[*peer]bool     // those that have had a loan which depends on it
	passedOn time.Duration      // the end when they were last renewed
}

// A watch waits for the lapse of a term outside of the loop, which may be stuck.
type watch struct {
	lapsed context.Context
	timer  atomic.Pointer[time.Timer]
}

const borrowedBytes = 1024 // an estimate of the memory of a permit and its term

var (
	errLapsed    = rpc.Disconnect("the vat that checks the reference doesn't answer")
	errWithdrawn = rpc.Disconnect("the call's permit was withdrawn")
	errUnused    = rpc.Disconnect("the call's permit was returned")
)

// Ended implements rpc.PermitSource.
func (b *borrowed) Ended() error {
	if why := b.why.Load(); why != nil {
		return *why
	}
	_, err := b.term.timeLeft()
	return err
}

// AfterLapse implements engine.Lapsing.
func (b *borrowed) AfterLapse(f func(error)) (stop func() bool) {
	return context.AfterFunc(b.term.watch.Load().lapsed, func() { f(errLapsed) })
}

// Borrow implements session.Lender.
func (t *Table) Borrow(from *session.Session, p *rpc.Permit, r *session.Response) error {
	b, err := t.peerOf(from).borrow(p)
	if err == nil {
		err = b.Ended()
	}
	if err != nil {
		return err
	}
	p.Source, b.calls[r] = b, true
	r.WhenEnded(func(*rpc.Exception) {
		delete(b.calls, r)
		b.noteIfUnused()
	})
	return nil
}

func (p *peer) borrow(permit *rpc.Permit) (*borrowed, error) {
	b, core := p.borrowed[permit.ID], p.table.core
	switch {
	case b != nil:
	case p.table.isClosing:
		return nil, session.ErrShutdown
	case !p.session.Share().Take(borrowedBytes):
		return nil, core.Overloaded("PeerBytes", core.Limits().PeerBytes, "permits of one peer, beside the memory of the others")
	default:
		x := p.borrowedTerms[permit.Term]
		if x == nil {
			x = &borrowedTerm{peer: p, id: permit.Term, permits: map[*borrowed]bool{}, holding: map[*borrowed]bool{}, lentTo: map[*peer]bool{}}
		}
		b = &borrowed{peer: p, id: permit.ID, term: x, calls: map[*session.Response]bool{}}
		p.borrowed[b.id], p.borrowedTerms[x.id], x.permits[b] = b, x, true
		p.session.CountPermits(1)
	}
	b.term.extend(permit.End)
	return b, nil
}

// timeLeft implements limit. Any goroutine may call it.
func (x *borrowedTerm) timeLeft() (time.Duration, error) {
	if left := time.Duration(x.end.Load()) - x.peer.table.clock(); left > 0 {
		return left, nil
	}
	return 0, errLapsed
}

// extend ignores an end that no lender could have computed from this vat's clock.
func (x *borrowedTerm) extend(end time.Duration) {
	if int64(end) > x.end.Load() && end <= x.peer.table.clock()+permitTime {
		x.end.Store(int64(end))
	}
	if w := x.watch.Load(); w == nil || w.lapsed.Err() != nil {
		x.startWatch()
	}
	if holding := x.holding; len(holding) > 0 {
		x.holding = map[*borrowed]bool{}
		for b := range holding {
			if b.branch != nil {
				b.branch.membrane.Resume()
			}
		}
	}
}

func (x *borrowedTerm) startWatch() {
	lapsed, lapse := context.WithCancel(context.Background())
	t, w := x.peer.table, &watch{lapsed: lapsed}
	x.watch.Store(w)
	var check func()
	check = func() {
		left, err := x.timeLeft()
		switch {
		case t.closed.Err() != nil:
		case err == nil:
			w.timer.Store(time.AfterFunc(left, check))
		default:
			lapse()
			t.local.Loop.Do(turns.Func(x.lapse))
		}
	}
	left, _ := x.timeLeft()
	w.timer.Store(time.AfterFunc(left, check))
}

// lapse cancels the calls with permits of x, because the lender may be about to confirm a revocation.
func (x *borrowedTerm) lapse() {
	if _, err := x.timeLeft(); err == nil && len(x.permits) > 0 { // A renewal has come first.
		x.extend(0)
		return
	}
	for b := range x.permits {
		for r := range b.calls {
			cancel(r, errLapsed)
		}
		if b.branch != nil {
			b.branch.membrane.Interrupt(errLapsed)
		}
	}
}

// passOn adds the peers to next that would gain from a renewal. Otherwise each vat of a chain would shorten a permit by up to one interval.
func (x *borrowedTerm) passOn(next map[*peer]bool) {
	end := time.Duration(x.end.Load())
	if end-x.passedOn <= renewal/2 {
		return
	}
	x.passedOn = end
	for to := range x.lentTo {
		if len(to.loans) > 0 {
			next[to] = true
		} else {
			delete(x.lentTo, to)
		}
	}
}

// close ends b for good, here and wherever this vat has lent it.
func (b *borrowed) close(why error) {
	if !b.why.CompareAndSwap(nil, &why) {
		return
	}
	for r := range b.calls {
		cancel(r, why)
	}
	if b.branch != nil {
		b.branch.revoke(why)
	}
	b.peer.table.Withdraw(b, why)
	b.noteIfUnused()
}

func (b *borrowed) isUnused() bool {
	return (b.why.Load() != nil || len(b.calls) == 0 && b.branch == nil) && !b.peer.table.HasLent(b)
}

// noteIfUnused lets the next renewal return b, unless it is used again by then.
func (b *borrowed) noteIfUnused() {
	if p := b.peer; b.isUnused() && p.borrowed[b.id] == b {
		p.unused[b.id] = true
	}
}

// forget removes b, which is closed, from its peer.
func (b *borrowed) forget() {
	p, x := b.peer, b.term
	if p.borrowed[b.id] != b {
		return
	}
	delete(p.borrowed, b.id)
	delete(p.unused, b.id)
	delete(x.holding, b)
	if delete(x.permits, b); len(x.permits) == 0 {
		delete(p.borrowedTerms, x.id)
		x.watch.Load().timer.Load().Stop()
	}
	p.session.CountPermits(-1)
	p.session.Share().Add(-borrowedBytes)
}

func (p *peer) answerWithdraw(c *session.Call, params vatnet.Narrowing_withdraw_Params) error {
	t, b := p.table, p.borrowed[params.Permit()]
	if b == nil {
		t.core.Later(func() { conclude(c, nil) })
		return nil
	}
	reason, _ := params.Reason()
	why := &rpc.Exception{Type: rpc.ExceptionType(min(params.Type(), uint16(rpc.Disconnected))), Reason: reason}
	if code, _ := params.Code(); code != "" {
		why.Details = []rpc.Detail{{ID: errcode.CodeID, Data: code}}
	}
	b.close(why)
	t.core.Later(func() {
		t.whenReturned(b, func() {
			b.forget()
			conclude(c, nil)
		})
	})
	return nil
}
