package session

import (
	"testing"

	"github.com/vatwork/vatwork/internal/core/builtin"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// revokeLink is Origin.revoke, a revocation that an object answers.
var revokeLink = rpc.Method{Interface: 0x868a28362dfc1145}

// admits receives a call of m, and returns its response if it runs.
func (b *testbed) admits(id uint32, m rpc.Method) *Response {
	mustSucceed(b.s.Receive(&rpc.Message{Kind: rpc.Call, ID: id, Method: m}))
	if a := b.s.answers.get(id); a != nil && a.state == answerOpen {
		return a.response
	}
	return nil
}

// TestRevocationsInFullMemory has an outsider with many open calls and no memory left. Its revocations run, but only up to maxOverdrawn.
func TestRevocationsInFullMemory(t *testing.T) {
	b := newTestbed()
	b.s.SetRelation(Outsider)
	id := uint32(0)
	admits := func(m rpc.Method) *Response { id++; return b.admits(id, m) }
	for range 2 * entryStep {
		admits(methods[0])
	}
	b.v.Session("busy").load.share.Add(b.v.cfg.Limits.PeerBytes)
	if admits(methods[0]) != nil {
		t.Fatal("an ordinary call has found room")
	}
	var running []*Response
	for r := admits(revokeLink); r != nil && id < 1000; r = admits(revokeLink) {
		running = append(running, r)
	}
	if want := maxOverdrawn / cost(0, 0); len(running) != want {
		t.Fatalf("%d revocations run, want %d", len(running), want)
	}
	b.v.Turn(func() { running[0].Return(nil, 0, nil) })
	if admits(revokeLink) == nil {
		t.Error("a revocation that has returned still counts")
	}
}

func TestResultsOfRevocationAlwaysFit(t *testing.T) {
	for limit, fill := range map[string]func(*testbed){
		"ResultBytes": func(b *testbed) { b.s.load.resultBytes = b.v.cfg.Limits.ResultBytes },
		"PeerBytes":   func(b *testbed) { b.v.Session("busy").load.share.Add(b.v.cfg.Limits.PeerBytes) },
	} {
		for _, m := range []rpc.Method{methods[0], revokeLink} {
			b := newTestbed()
			r := b.admits(1, m)
			fill(b)
			b.v.Turn(func() { r.Return(nil, 0, nil) })
			sent := b.s.Take(nil)
			if isRefused := sent[len(sent)-1].Returns == rpc.Failure; isRefused != (m != revokeLink) {
				t.Errorf("at Limits.%s, the results of %x are refused: %v", limit, m, isRefused)
			}
		}
	}
}

// TestRevocationBeyondQuestions checks that only a peer with a reserve for it gets a revocation beyond Limits.Questions. 40003adb
// would end the session.
func TestRevocationBeyondQuestions(t *testing.T) {
	for features, want := range map[Features]bool{AllFeatures: true, AllFeatures &^ Permits: false, Handoff: false} {
		v := New(Config{ID: "a", Limits: Limits{Questions: 1}})
		s := v.Session("b")
		s.Open(features)
		isSent := func(m rpc.Method) bool {
			r := v.NewResponse(t)
			v.Turn(func() { s.importCap(1).Put(&Call{Method: m, Results: r}) })
			return r.Failure() == nil
		}
		if !isSent(methods[0]) || isSent(methods[0]) {
			t.Fatal("the second call is to be the first that is refused")
		}
		if got := isSent(rpc.Method{Interface: builtin.Narrowing, Ordinal: 1}); got != want {
			t.Errorf("features %b: the revocation is sent: %v, want %v", features, got, want)
		}
	}
}
