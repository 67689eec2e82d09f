package session

import (
	"testing"

	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// TestMarkerWaitsForEndOfRead checks that no marker is sent if the ThirdPartyAnswers for two pipelined calls arrive in one read,
// and that one is sent if they arrive in two. In both cases, the next call must go directly to the callee.
func TestMarkerWaitsForEndOfRead(t *testing.T) {
	for reads := 1; reads <= 2; reads++ {
		b := newTestbed()
		b.forwardBoth()
		first := b.answeredByThird()
		second := b.fromCallee(rpc.Message{Kind: rpc.ThirdPartyAnswer, ID: 1<<30 + 1, Completion: &rpc.Completion{Introducer: "peer", Nonce: rpc.Nonce{4}}})
		b.s.Take(nil)
		first()
		if reads == 2 {
			b.v.EndRead()
		}
		second()
		b.v.EndRead()
		b.calls[0].Results.At(paths[0]).Put(b.call())

		calls := func(s *Session) (n int) {
			for _, m := range s.Take(nil) {
				if m.Kind == rpc.Call {
					n++
				}
			}
			return n
		}
		if markers, direct := calls(b.s), calls(b.v.Session("callee")); markers != reads-1 || direct != 1 {
			t.Errorf("%d reads: %d markers and %d direct calls, want %d and 1", reads, markers, direct, reads-1)
		}
	}
}
