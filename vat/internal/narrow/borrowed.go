package narrow

import (
	"sync/atomic"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// A borrowed is a peer's loan as this vat sees it. Its atomic fields decide whether a method may run, so that none begins after a
// pause of the process. The rest belongs to the loop, and only serves to cancel calls promptly and to find out when it is unused.
type borrowed struct {
	peer *peer
	id   uint64
	end  atomic.Int64          // a clock.Stamp
	why  atomic.Pointer[error] // of close; nil before

	timer  *time.Timer                // calls check; nil while it has lapsed
	calls  map[*session.Response]bool // the open ones that have come with it
	branch *Guard                     // may be nil

	isHolding bool // Calls wait at the branch for a renewal.
}

const borrowedBytes = 512 // an estimate of its memory

var errLapsed = rpc.Disconnect("the vat that checks the reference doesn't answer")

func (b *borrowed) left() time.Duration { return time.Duration(b.end.Load()) - clock.Stamp() }

// Ended implements rpc.PermitSource.
func (b *borrowed) Ended() error {
	if why := b.why.Load(); why != nil {
		return *why
	}
	if b.left() <= 0 {
		return errLapsed
	}
	return nil
}

// Borrow implements session.Lender.
func (t *Table) Borrow(from *session.Session, p *rpc.Permit, r *session.Response) error {
	b, err := t.peerOf(from).borrow(p.ID, p.End)
	if err == nil {
		err = b.Ended()
	}
	if err != nil {
		return err
	}
	p.Source, b.calls[r] = b, true
	r.WhenEnded(func(*rpc.Exception) { delete(b.calls, r) })
	return nil
}

func (p *peer) borrow(id uint64, end time.Duration) (*borrowed, error) {
	b, core := p.borrowed[id], p.table.core
	switch {
	case b != nil:
	case p.table.isClosing:
		return nil, session.ErrShutdown
	case !p.session.Share().Take(borrowedBytes):
		return nil, core.Overloaded("PeerBytes", core.Limits().PeerBytes, "permits of one peer, beside the memory of the others")
	default:
		b = &borrowed{peer: p, id: id, calls: map[*session.Response]bool{}}
		p.borrowed[id] = b
		p.session.CountPermits(1)
	}
	b.extend(end)
	return b, nil
}

// extend ignores an end that no lender could have computed from this process's clock.
func (b *borrowed) extend(end time.Duration) {
	if int64(end) > b.end.Load() && end <= clock.Stamp()+permitTime {
		b.end.Store(int64(end))
	}
	if b.timer == nil {
		b.timer = b.peer.table.after(b.left(), b.check)
	}
	if b.isHolding && b.branch != nil {
		b.isHolding = false
		b.branch.membrane.Resume()
	}
}

// check cancels the calls if b has lapsed, because its lender may be about to confirm a revocation. A branch outlasts that: the
// lender may only have been slow.
func (b *borrowed) check() {
	b.timer = nil
	switch left := b.left(); {
	case b.why.Load() != nil:
	case left > 0:
		b.timer = b.peer.table.after(left, b.check)
	case b.branch == nil:
		b.close(errLapsed)
	default:
		cancelAll(b.calls, errLapsed)
		b.branch.membrane.Interrupt(errLapsed)
	}
}

// close ends b for good, here and wherever this vat has lent it.
func (b *borrowed) close(why error) {
	if !b.why.CompareAndSwap(nil, &why) {
		return
	}
	p := b.peer
	delete(p.borrowed, b.id)
	p.session.CountPermits(-1)
	p.session.Share().Add(-borrowedBytes)
	if b.timer != nil {
		b.timer.Stop()
	}
	cancelAll(b.calls, why)
	if b.branch != nil {
		b.branch.revoke(why)
	}
	p.table.Withdraw(b, why)
}

var errUnused = rpc.Disconnect("the call's permit was returned")

func (p *peer) answerRenew(c *session.Call, params vatnet.Narrowing_renew_Params) error {
	list, err := params.Permits()
	if err != nil {
		return err
	}
	n, next := min(list.Len()/2, maxRenewed), map[*peer]bool{}
	defer func() { // Otherwise each vat of a chain would shorten the permit by up to one interval.
		for to := range next {
			to.renew()
		}
	}()
	return returnResults(c, nil, func(s capnp.Struct) error {
		results := vatnet.Narrowing_renew_Results(s)
		results.SetClock(uint64(clock.Stamp()))
		isUnused, err := results.NewIsUnused(int32(n))
		for i := 0; i < n && err == nil; i++ {
			isUnused.Set(i, !p.renewBorrowed(list.At(2*i), time.Duration(list.At(2*i+1)), next))
		}
		return err
	})
}

// renewBorrowed extends or closes a permit, and reports whether it is in use. It adds the peers that would gain from a renewal to next.
func (p *peer) renewBorrowed(id uint64, end time.Duration, next map[*peer]bool) (isUsed bool) {
	b := p.borrowed[id]
	if b == nil {
		return false
	}
	lent := p.table.lent[b]
	if len(b.calls) == 0 && b.branch == nil && lent == nil {
		b.close(errUnused)
		return false
	}
	if b.extend(end); lent != nil {
		for l := range lent.loans {
			if l.longest().Sub(l.until) > renewal/2 {
				next[l.peer] = true
			}
		}
	}
	return true
}

func (p *peer) answerWithdraw(c *session.Call, params vatnet.Narrowing_withdraw_Params) error {
	reason, _ := params.Reason()
	why := &rpc.Exception{Type: rpc.ExceptionType(min(params.Type(), uint16(rpc.Disconnected))), Reason: reason}
	if code, _ := params.Code(); code != "" {
		why.Details = []rpc.Detail{{ID: errcode.CodeID, Data: code}}
	}
	t, b := p.table, p.borrowed[params.Permit()]
	if b != nil {
		b.close(why)
	}
	t.core.Later(func() { t.whenReturned(b, func() { conclude(c, nil) }) })
	return nil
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
	list, err := vatnet.Narrowing_closing_Params(s).NewKept(int32(len(kept)))
	for i := 0; i < len(kept) && err == nil; i++ {
		list.Set(i, kept[i])
	}
	return err
}
