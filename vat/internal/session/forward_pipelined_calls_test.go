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

// In a short handoff, the caller keeps calling through the forwarder until its last pipelined call is announced. So that announcement
// must not wait for a later message, on either of its routes. Without a short handoff, it does.
func TestAwaitedAnnouncementLeads(t *testing.T) {
	for _, tt := range []struct {
		name            string
		isShort, isFull bool
		to              rpc.VatID
		leads           bool
	}{
		{name: "standard handoff", to: "caller"},
		{name: "short handoff", isShort: true, to: "caller", leads: true},
		{name: "beyond Limits.Answers", isShort: true, isFull: true, to: "peer", leads: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			b := newTestbed()
			if tt.isFull {
				b.v.cfg.Limits.Answers = 3
				b.v.Session("caller").thirdParty.announced = 2
			}
			b.v.Session("caller").Open(AllFeatures)
			for i, target := range []rpc.Target{{}, {OnAnswer: true, ID: 0, Path: paths[0]}, {OnAnswer: true, ID: 1, Path: paths[0]}} {
				await := &rpc.Await{Recipient: "caller", Nonce: rpc.Nonce{byte(i + 1)}, NamesTarget: tt.isShort && i == 0}
				b.receive(rpc.Message{Kind: rpc.Call, ID: uint32(i), Target: target, Method: methods[0], ResultsTo: rpc.ThirdParty, Await: await})()
			}
			sent := b.v.Session(tt.to).Take(nil)
			if m := sent[len(sent)-1]; m.Kind != rpc.ThirdPartyAnswer || m.Completion.Nonce != (rpc.Nonce{3}) || m.MayLead != tt.leads {
				t.Errorf("the last message to %s is %+v, want the third call's announcement with MayLead %t", tt.to, m, tt.leads)
			}
		})
	}
}
