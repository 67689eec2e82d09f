package engine

import (
	"time"

	"github.com/vatwork/vatwork/internal/core/capability/meter"
)

// A receipt is what has to be told when a sent call ends. A series or batch keeps one for each message, in place of its Call.
type receipt struct {
	meter *meter.Method // nil if the call isn't counted, or if onEnd does that
	began time.Duration // by Engine.Uptime
	onEnd func(error)   // ends the span, and tells the hooks; may be nil
	tally *Tally        // of a subscription's one-way message; otherwise nil
}

func (r *receipt) isNeeded() bool { return r.meter != nil || r.onEnd != nil || r.tally != nil }

// report tells the outcome, once. now is from Engine.Uptime.
func (r *receipt) report(now time.Duration, err error) {
	x, tell, tally := r.meter, r.onEnd, r.tally
	r.meter, r.onEnd, r.tally = nil, nil, nil
	if tell != nil {
		tell(err)
	}
	if x != nil {
		x.Count(meter.Client, max(now-r.began, 0), err)
	}
	if tally != nil {
		tally.finished(err)
	}
}

// report tells the meter and the hooks that c has ended, unless they know already.
func (c *Call) report() {
	if c.receipt.isNeeded() {
		c.receipt.report(c.e.Uptime(), c.failure())
	}
}

// report tells the meter and the hooks how each message of a batch has ended.
func (p *parcel) report() {
	if len(p.receipts) == 0 {
		return
	}
	c, now, i := p.call, p.call.e.Uptime(), 0
	for _, f := range p.failures {
		if f.Index >= 0 && f.Index < len(p.receipts) {
			p.receipts[f.Index].report(now, p.errorOf(c.host, f.Method, f.Exception))
		}
	}
	for m := range p.messages.All() {
		var err error
		if i >= p.passed {
			err = p.errorOf(c.host, m, c.err)
		}
		p.receipts[i].report(now, err)
		i++
	}
}

// Both returns a function that calls f and g. Either may be nil.
func Both(f, g func(error)) func(error) {
	switch {
	case f == nil:
		return g
	case g == nil:
		return f
	}
	return func(err error) {
		f(err)
		g(err)
	}
}
