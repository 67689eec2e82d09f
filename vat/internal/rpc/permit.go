package rpc

import (
	"slices"
	"time"
)

// A Permit is an element of a list of the things that a call needs in order to run. The list is never changed. Package narrow
// explains permits.
type Permit struct {
	Source PermitSource // not sent; nil until the session has received the call
	Next   *Permit      // not sent

	// A call is sent with one permit, which stands for the whole list. End is the end of its term, by the receiver's clock.
	ID, Term uint64
	End      time.Duration
}

// A PermitSource is a membrane of this vat, or a permit that a peer has lent.
type PermitSource interface {
	// Ended returns why the calls must not run now, or nil. Any goroutine may call it.
	Ended() error
}

// Ended returns the first error of the list p, which may be empty.
func (p *Permit) Ended() error {
	for ; p != nil && p.Source != nil; p = p.Next {
		if err := p.Source.Ended(); err != nil {
			return err
		}
	}
	return nil
}

// With returns a list that has source, too.
func (p *Permit) With(source PermitSource) *Permit {
	for x := p; x != nil; x = x.Next {
		if x.Source == source {
			return p
		}
	}
	return &Permit{Source: source, Next: p}
}

// Permits returns the permits of c, which may be nil.
func (c *CallContext) Permits() *Permit {
	if c == nil {
		return nil
	}
	return c.Permit
}

// WithPermits returns c with other permits. c, p and the result may be nil.
func (c *CallContext) WithPermits(p *Permit) *CallContext {
	if c.Permits() == p {
		return c
	}
	var next CallContext
	if c != nil {
		next = *c
	}
	next.Permit = p
	return &next
}

// orphanedID marks the detail of an exception whose call was lost with a session that the peer may still regard as open. Vats of 40003adb
// send it, and their revocations wait for such calls. They also put data into it, which may be left out.
const orphanedID = 0xc47a1e90d3b5862f

func (d Detail) isOrphaned() bool { return d.ID == orphanedID }

// IsOrphaned reports whether e, which may be nil, says that its call can still begin at a vat that is cut off.
func (e *Exception) IsOrphaned() bool {
	return e != nil && slices.ContainsFunc(e.Details, Detail.isOrphaned) && !e.IsNotRun()
}

// Orphaned returns e, or a copy of it, with or without the detail for IsOrphaned.
func (e *Exception) Orphaned(is bool) *Exception {
	if slices.ContainsFunc(e.Details, Detail.isOrphaned) == is {
		return e
	}
	changed := *e
	changed.Details = slices.DeleteFunc(slices.Clone(e.Details), Detail.isOrphaned)
	if is {
		changed.Details = append(changed.Details, Detail{ID: orphanedID})
	}
	return &changed
}
