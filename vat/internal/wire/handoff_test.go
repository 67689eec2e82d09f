package wire

import (
	"reflect"
	"testing"

	rpccp "capnproto.org/go/capnp/v3/std/capnp/rpc"

	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// The fields for short handoffs survive a round trip, and are where vatnet.capnp has them.
func TestChainsAgreeWithGeneratedCode(t *testing.T) {
	written := func(m rpc.Message) rpccp.Message {
		t.Helper()
		frame := must(codecOf('a').Append(nil, &m))
		var got rpc.Message
		check(codecOf('a').Decode(newFrame(t, frame), &got))
		if !reflect.DeepEqual(withoutContent(&got), &m) {
			t.Errorf("Decode = %+v, want %+v", got, m)
		}
		return must(rpccp.ReadRootMessage(newFrame(t, frame)))
	}
	written(rpc.Message{Kind: rpc.Call, IsOnlyRef: true})
	written(rpc.Message{Kind: rpc.Resolve, ID: 7, Target: rpc.Target{OnAnswer: true}})
	nonce := rpc.Nonce{1}

	await := &rpc.Await{Recipient: alice, Nonce: nonce, OmitsReturn: true}
	call := must(written(rpc.Message{Kind: rpc.Call, IsOnlyRef: true, ResultsTo: rpc.ThirdParty, Await: await}).Call())
	if to := vatnet.ToAwait(must(call.SendResultsTo().ThirdParty()).Struct()); !to.OmitsReturn() || to.NamesTarget() {
		t.Errorf("OmitsReturn, NamesTarget = %t, %t, want true, false", to.OmitsReturn(), to.NamesTarget())
	}

	await = &rpc.Await{Recipient: carol, Nonce: nonce, NamesTarget: true}
	target := rpc.Target{OnAnswer: true, ID: 7}
	ret := must(written(rpc.Message{Kind: rpc.Return, Returns: rpc.AwaitFromThirdParty, Await: await, Target: target}).Return())
	if to := vatnet.ToAwait(must(ret.AwaitFromThirdParty()).Struct()); !to.NamesTarget() || !to.TargetIsAnswer() || to.TargetId() != 7 {
		t.Errorf("NamesTarget, TargetIsAnswer, TargetId = %t, %t, %d, want true, true, 7", to.NamesTarget(), to.TargetIsAnswer(), to.TargetId())
	}

	completion, object := &rpc.Completion{Introducer: bob, Nonce: nonce}, rpc.Descriptor{Kind: rpc.SenderHosted, ID: 3}
	answer := must(written(rpc.Message{Kind: rpc.ThirdPartyAnswer, Completion: completion, Cap: object}).ThirdPartyAnswer())
	named := must(vatnet.ToComplete(must(answer.Completion()).Struct()).Target())
	if got := rpccp.CapDescriptor(named.Struct()).SenderHosted(); got != 3 {
		t.Errorf("the target is export %d, want 3", got)
	}
}
