package session

import (
	"testing"

	"github.com/vatwork/vatwork/vat/internal/rpc"
)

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

// TestForgottenCallReturnsEarly has a forgotten call whose results are still in use when its callee returns it early.
// The Finish must ask the callee to let the call begin.
func TestForgottenCallReturnsEarly(t *testing.T) {
	v := New(Config{ID: "a"})
	s, response := v.Session("b"), v.NewResponse(nil)
	v.Turn(func() {
		s.Open(AllFeatures)
		s.importCap(0).Put(&Call{Method: methods[1], Results: response})
		response.LetBegin()
	})
	call := s.Take(nil)[0]
	s.Receive(&rpc.Message{Kind: rpc.Return, ID: call.ID, Payload: rpc.Payload{
		Content: earlyContent{}, Caps: []rpc.Descriptor{{Kind: rpc.SenderPromise, ID: 1}},
	}})
	if out := s.Take(nil); len(out) != 1 || out[0].Kind != rpc.Finish || !out[0].LetBegin {
		t.Errorf("the vat sends %+v, want a Finish with LetBegin", out)
	}
}
