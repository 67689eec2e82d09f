package gocapnp

import (
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/testapi"
)

// TestLateCallOnResult makes a call that reaches the promise of results only after their release.
func TestLateCallOnResult(t *testing.T) {
	w := newWorld(t)
	p, offer := newProbe()
	v := w.vat("alice", capnp.Client(offer))
	p.held = offer.AddRef()
	defer func() { p.held.Release() }()
	c := testapi.Probe(v.through(capnp.Client(offer)))
	defer c.Release()
	kept := capnp.Method{InterfaceID: testapi.Probe_TypeID, MethodID: 4}
	answer, release := capnp.Client(c).SendCall(t.Context(), capnp.Send{Method: kept})
	if _, err := answer.Struct(); err != nil {
		t.Fatalf("Kept() = %v", err)
	}
	release()
	released := lookUp[*call](answer.Metadata(), callKey{})
	// If the goroutine that resolves the answer is still at work, that one finishes the release.
	for deadline := time.Now().Add(time.Minute); released.clients[0].IsValid(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the results aren't released")
		}
	}
	late, release := released.PipelineSend(t.Context(), []capnp.PipelineOp{{}}, capnp.Send{Method: kept})
	defer release()
	if _, err := late.Struct(); err == nil {
		t.Error("a call on released results returns no error")
	}
}
