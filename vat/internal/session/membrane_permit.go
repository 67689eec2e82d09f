package session

import (
	"time"

	"github.com/vatwork/vatwork/internal/core/builtin"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// A call that crosses a membrane inward gets it as a permit, in its rpc.CallContext. Relays and tail calls copy that, and a method runs
// only while no permit of its call has ended. Package narrow takes permits to other vats, with the means in this file.

// A Lender takes permits from vat to vat. It is called in turns.
type Lender interface {
	// Opened is called when a session with the feature Permits opens.
	Opened()
	// Lend returns what the peer gets in place of the permits of call, or nil.
	Lend(to *Session, call *Call) (*rpc.Permit, error)
	// Expose is called for a call with permits that has gone to a peer which takes none. Revocations wait for confirm, which may be nil.
	Expose(call *Call) (confirm func())
	// Borrow sets the source of a permit that has come with the call of r.
	Borrow(from *Session, p *rpc.Permit, r *Response) error
	// HasLent reports whether another vat may still have source.
	HasLent(source rpc.PermitSource) bool
	// Withdraw takes source back from all vats.
	Withdraw(source rpc.PermitSource, why error)
}

// Ended implements rpc.PermitSource.
func (m *Membrane) Ended() error {
	if err := m.ended.Load(); err != nil {
		return *err
	}
	return nil
}

// IsIn reports whether m belongs to v.
func (m *Membrane) IsIn(v *Core) bool { return m.vat == v }

// permit returns the context that call has behind m.
func (m *Membrane) permit(call *Call, isCallback bool) *rpc.CallContext {
	c := call.Caller
	switch {
	case isCallback:
		return c.WithPermits(m.others(c.Permits()))
	case call.Method.Is(builtin.Passive):
		return c
	case m.permitted != nil && m.unpermitted == c:
		return m.permitted
	}
	all := c.Permits().With(m)
	if m.Parent != nil {
		all = all.With(m.Parent)
	}
	next := c.WithPermits(all)
	if c == nil || c.Deadline.IsZero() && c.Link == nil && c.Permit == nil { // Many calls share such a context.
		m.unpermitted, m.permitted = c, next
	}
	return next
}

// others returns the permits that don't stem from m. A tail call on a callback keeps only those, or a holder could delay its revocation.
func (m *Membrane) others(p *rpc.Permit) (rest *rpc.Permit) {
	for ; p != nil; p = p.Next {
		if other, isOwn := p.Source.(*Membrane); isOwn && other != m || !isOwn && p.Source != m.Parent && !m.vat.cfg.Lender.HasLent(m) {
			rest = rest.With(p.Source)
		}
	}
	return rest
}

// TakesPermits reports whether the peer keeps to permits.
func (s *Session) TakesPermits() bool { return s.has(Permits) }

// A PeerClock says that the peer's clock.Stamp was at least Stamp at the time At.
type PeerClock struct {
	Stamp time.Duration
	At    time.Time
}

// Later calls f in a later turn, once the methods that this turn has canceled know it.
func (v *Core) Later(f func()) { v.work.Later = append(v.work.Later, f) }

// WhenEnded calls f when the call of r, which is open, returns or is canceled.
func (r *Response) WhenEnded(f func(failure *rpc.Exception)) { r.observe(endFunc(f)) }

type endFunc func(*rpc.Exception)

func (f endFunc) callEnded(failure *rpc.Exception) { f(failure) }

// Delegate records that the method of r waits for a tail call, which is open, and returns its results.
func (r *Response) Delegate(call *Response) {
	var permits *rpc.Permit
	if r.call != nil {
		permits = r.call.Caller.Permits()
	}
	all := r.vat.delegates
	all[r] = call
	call.WhenEnded(func(*rpc.Exception) {
		if all[r] == call {
			delete(all, r)
		}
	})
	if r.state == responseOpen && permits != nil { // The method may have detached the call from its context.
		r.WhenEnded(func(*rpc.Exception) {
			if err := permits.Ended(); err != nil && all[r] == call {
				call.Cancel(exception(err).AfterRun())
			}
		})
	}
}

// Delegated returns the results that Delegate has recorded for r, or nil.
func (r *Response) Delegated() *Response { return r.vat.delegates[r] }
