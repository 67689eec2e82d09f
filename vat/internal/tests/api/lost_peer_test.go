package api

import (
	"testing"
	"testing/synctest"

	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/testapi"
)

// TestPeerLeavesNothing lets a peer send messages that could keep one of its calls alive for ever,
// and then disconnect. The call is canceled. FuzzPeer has found these messages.
func TestPeerLeavesNothing(t *testing.T) {
	wait := rpc.Method{Interface: testapi.Probe_TypeID, Ordinal: 6}
	result := rpc.Descriptor{Kind: rpc.ReceiverAnswer, ID: 2, Path: rpc.PathOf(0)}
	promise := func(id uint32) rpc.Descriptor { return rpc.Descriptor{Kind: rpc.SenderPromise, ID: id} }
	withPromise := rpc.Message{Kind: rpc.Call, ID: 2, Method: wait, Payload: rpc.Payload{Caps: []rpc.Descriptor{promise(1)}}}
	yourself := withPromise
	yourself.ResultsTo = rpc.Yourself
	for _, tt := range []struct {
		name     string
		messages []rpc.Message
	}{
		{"Disembargo for results that are not there", []rpc.Message{
			{Kind: rpc.Call, ID: 2, Method: wait},
			{Kind: rpc.Disembargo, Target: rpc.Target{OnAnswer: true, ID: 2, Path: rpc.PathOf(0)}},
		}},
		{"parameter is the result", []rpc.Message{
			withPromise,
			{Kind: rpc.Resolve, ID: 1, Cap: promise(3)},
			{Kind: rpc.Resolve, ID: 3, Cap: result},
		}},
		{"parameter is the result, which the peer will name", []rpc.Message{
			yourself,
			{Kind: rpc.Resolve, ID: 1, Cap: promise(3)},
			{Kind: rpc.Resolve, ID: 3, Cap: result},
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				alice := w.at("alice")
				mallory := w.dialRaw("mallory", alice)
				mallory.send(rpc.Message{Kind: rpc.Bootstrap, ID: 1})
				mallory.send(tt.messages[0])
				receive(w, "call of Wait", alice.object.waiting) // A message below can end the session, and so cancel the call before it begins.
				for _, m := range tt.messages[1:] {
					mallory.send(m)
				}
				synctest.Wait()
				mallory.conn.Close()
				if err := receive(w, "end of Wait", alice.object.waited); err == nil {
					w.Error("Wait has returned, and was not canceled")
				}
			}, "alice")
		})
	}
}

// TestResultsWithoutContent lets a peer return capabilities without any content that refers to them.
// The vat releases them.
func TestResultsWithoutContent(t *testing.T) {
	inWorld(t, func(w *world) {
		alice := w.at("alice")
		mallory := w.dialRaw("mallory", alice)
		synctest.Wait() // until alice has the session: otherwise she dials as well
		mine, client := newProbe()
		p := testapi.Probe(alice.Bootstrap(w.Context(), id("mallory")))
		answer, release := p.Keep(w.Context(), func(p testapi.Reference) error { return p.SetProbe(client) })
		mallory.receive(rpc.Bootstrap)
		call := mallory.receive(rpc.Call)
		hers := rpc.Descriptor{Kind: rpc.ReceiverHosted, ID: call.Payload.Caps[0].ID}
		mallory.send(rpc.Message{Kind: rpc.Return, ID: call.ID, Payload: rpc.Payload{Caps: []rpc.Descriptor{hers, hers}}})
		if _, err := answer.Struct(); err != nil {
			w.Errorf("Keep() = %v", err)
		}
		release()
		p.Release()
		synctest.Wait()
		mallory.conn.Close()
		receive(w, "shutdown of the object", mine.shut)
	}, "alice")
}
