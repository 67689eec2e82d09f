package rpc

import "time"

// A Permit is an element of a list of the things that a call needs in order to run. The list is never changed. Package narrow
// explains permits.
type Permit struct {
	Source PermitSource // not sent; nil until the session has received the call
	Next   *Permit      // not sent

	// A call is sent with one permit, which stands for the whole list. End is a clock.Stamp of the receiver.
	ID  uint64
	End time.Duration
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
