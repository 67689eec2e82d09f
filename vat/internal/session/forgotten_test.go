package session

import "github.com/vatwork/vatwork/vat/internal/rpc"

// askToBegin makes some Finishes ask for their calls to begin, as old peers do, and tells the oracle which calls must
// begin.
func (w *world) askToBegin(to *Session, m *rpc.Message) {
	a := to.answers.get(m.ID)
	if a == nil || a.response == nil || !m.LetBegin && !w.coin(3) {
		return
	}
	o, c := a.response, a.response.call
	waits := o.state == responseOpen && o.question == nil && o.source == nil && c != nil && c.Object == nil
	switch i := w.running[c]; {
	case w.opt.lasting && (i == nil || !i.lasts):
		m.LetBegin = false // The call may end up waiting for a lasting method, which would then never end: see the package comment.
		return
	case waits && c.isProbe():
		return // a probe comes from a vat, not from an application
	case waits:
		w.seen["calls that begin although they were forgotten"]++
		if x, ok := c.Content.(*content); ok && x.call != nil { // otherwise a hostile vat has invented the call
			x.call.mustBegin = true
		}
	}
	m.LetBegin = true
}
