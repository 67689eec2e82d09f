package session

import (
	"github.com/vatwork/vatwork/internal/base/stop"
	"github.com/vatwork/vatwork/vat/internal/graph"
)

// ReceivedWork counts each peer's calls that a stop waits for. It is valid for one turn.
type ReceivedWork map[*Session]workCount

// A workCount is the part of ReceivedWork for one peer.
type workCount struct {
	all, incidental int
	announced       int // The peer has forwarded these, and only their callers' sessions still have an answer.
}

// ReceivedWork counts for all peers at once, because a call that is charged to one session may appear only in another's tables.
// A call counts unless some table shows that the stop needn't wait for it.
func (v *Core) ReceivedWork() ReceivedWork {
	c := workCounter{counts: ReceivedWork{}, callbacks: map[*Session][]graph.Destination{}, isSeen: map[*Response]bool{}}
	total := 0
	for _, s := range v.sessions {
		open := s.load.calls - s.load.watches
		if open == 0 {
			continue
		}
		total += open
		c.counts[s] = workCount{all: open}
		if objects := s.abortedCallbacks(); objects != nil {
			c.callbacks[s] = objects
		}
		s.answers.each(func(_ uint32, a *answer) {
			if r := a.chargedResponse(); c.isNew(r) && r.charge.session == s {
				c.countAnswer(a, r)
			}
		})
	}
	for _, caller := range v.sessions {
		if len(c.isSeen) == total {
			break
		}
		if caller.thirdParty.announced > 0 {
			caller.answers.each(func(_ uint32, a *answer) {
				if r := a.chargedResponse(); c.isNew(r) {
					c.countAnswer(a, r)
				}
			})
		}
		caller.questions.each(func(_ uint32, q *question) { // A call that a peer has reflected may have no answer any more.
			if r := q.response; c.isNew(r) && r.IsLongLived() {
				c.exclude(r)
			}
		})
	}
	for _, caller := range v.sessions {
		if caller.thirdParty.announced > 0 {
			caller.answers.each(func(_ uint32, a *answer) { c.countOrphan(a) })
		}
	}
	return c.counts
}

// countOrphan counts a for its caller if it is a forwarded call that has outlived the session to which it is charged.
func (c *workCounter) countOrphan(a *answer) {
	r := a.chargedResponse()
	if a.kind != answersForwarded || r == nil || r.charge == nil || r.charge.isWatch || c.isSeen[r] || !r.charge.session.hasEnded() {
		return
	}
	if !a.isWork(c.callbacks[a.s]) {
		return
	}
	n := c.counts[a.s]
	n.all++
	if r.charge.isIncidental {
		n.incidental++
	}
	c.counts[a.s], c.isSeen[r] = n, true
}

// AbortedCallbacks returns the results of the peers' calls that the stop would wait for, if they weren't callbacks of calls that it aborts.
// It omits the runtime's own calls. It includes stream items only if withItems is true.
func (v *Core) AbortedCallbacks(withItems bool) (all []*Response) {
	callbacks, isSeen := map[*Session][]graph.Destination{}, map[*Response]bool{}
	for _, s := range v.sessions {
		callbacks[s] = s.abortedCallbacks()
	}
	for _, s := range v.sessions {
		s.answers.each(func(_ uint32, a *answer) {
			r := a.chargedResponse()
			isAborted := r != nil && r.charge != nil && !isSeen[r] && a.isWork(nil) && !a.isWork(callbacks[r.charge.session])
			if isAborted && (withItems || !a.response.call.IsMessage()) && !a.method.IsRuntime() {
				all, isSeen[r] = append(all, r), true
			}
		})
	}
	return all
}

// chargedResponse returns the response that has the charge for the call of a. It may be nil.
func (a *answer) chargedResponse() *Response {
	d, r := &a.s.vat.Drain, a.response
	if inner := r.innermost(); inner != r && d.Phase() != stop.Serving {
		if inner.charge != nil && inner.charge.isIncidental || d.local.IsExcused(r) {
			return inner
		}
	}
	return r
}

// A workCounter is the state of Core.ReceivedWork.
type workCounter struct {
	counts    ReceivedWork
	callbacks map[*Session][]graph.Destination // see abortedCallbacks
	isSeen    map[*Response]bool
}

// isNew reports whether r, which may be nil, is among the counted calls and has yet to be classified.
func (c *workCounter) isNew(r *Response) bool {
	if r == nil || r.charge == nil || r.charge.isWatch || c.isSeen[r] {
		return false
	}
	_, isCounted := c.counts[r.charge.session] // Otherwise its session has ended.
	return isCounted
}

func (c *workCounter) countAnswer(a *answer, r *Response) {
	s := r.charge.session
	if !a.isWork(c.callbacks[s]) {
		c.exclude(r)
		return
	}
	n := c.counts[s]
	if r.charge.isIncidental {
		n.incidental++
	}
	if a.s != s {
		n.announced++
	}
	c.counts[s], c.isSeen[r] = n, true
}

func (c *workCounter) exclude(r *Response) {
	n := c.counts[r.charge.session]
	n.all--
	c.counts[r.charge.session], c.isSeen[r] = n, true
}
