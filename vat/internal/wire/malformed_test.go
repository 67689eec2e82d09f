package wire

import (
	"capnproto.org/go/capnp/v3"
	rpccp "capnproto.org/go/capnp/v3/std/capnp/rpc"

	"github.com/vatwork/vatwork/internal/base/vatnet"
)

// malformed has messages that no vat sends, and what the codec says about each.
var malformed = []struct {
	name  string
	of    string // the message that is changed; empty: a new one
	write func(rpccp.Message)
	want  string
	limit string
}{
	{"union of a Call", "", func(m rpccp.Message) {
		capnp.Struct(must(m.NewCall())).SetUint16(6, 9)
	}, "call: sendResultsTo of unknown kind 9", ""},
	{"union of a Return", "", func(m rpccp.Message) {
		capnp.Struct(must(m.NewReturn())).SetUint16(6, 9)
	}, "return: result of unknown kind 9", ""},
	{"union of a Resolve", "", func(m rpccp.Message) {
		capnp.Struct(must(m.NewResolve())).SetUint16(4, 9)
	}, "resolve: promise of unknown kind 9", ""},
	{"union of a Disembargo", "", func(m rpccp.Message) {
		capnp.Struct(must(m.NewDisembargo())).SetUint16(4, 9)
	}, "disembargo: context of unknown kind 9", ""},
	{"union of a target", "", func(m rpccp.Message) {
		capnp.Struct(must(must(m.NewCall()).NewTarget())).SetUint16(4, 9)
	}, "call: target of unknown kind 9", ""},
	{"union of an operation", "", func(m rpccp.Message) {
		ops := must(must(must(must(m.NewCall()).NewTarget()).NewPromisedAnswer()).NewTransform(1))
		capnp.Struct(ops.At(0)).SetUint16(0, 9)
	}, "call: operation of unknown kind 9", ""},
	{"long transform", "", func(m rpccp.Message) {
		must(must(must(must(m.NewCall()).NewTarget()).NewPromisedAnswer()).NewTransform(65))
	}, "call: 65 operations in a transform, at most 64 are allowed", ""},
	{"pointer out of bounds", "", func(m rpccp.Message) {
		p := must(must(m.NewCall()).NewParams())
		corrupt(p.Segment(), 9) // the content
	}, "call: unreadable pointer", ""},
	{"body out of bounds", "", func(m rpccp.Message) {
		must(m.NewFinish())
		corrupt(m.Segment(), 2)
	}, "finish: unreadable pointer", ""},
	{"empty embargo id", "", func(m rpccp.Message) {
		check(must(m.NewDisembargo()).Context().SetAccept([]byte{}))
	}, "disembargo: embargo id of 0 bytes, want 1 to 64", ""},
	{"long embargo id", "accept", func(m rpccp.Message) {
		check(must(m.Accept()).SetEmbargo(make([]byte, 65)))
	}, "accept: embargo id of 65 bytes, want 1 to 64", ""},
	{"no recipient", "", func(m rpccp.Message) {
		must(m.NewProvide())
	}, "provide: recipient: a key of 0 bytes, want 32", ""},
	{"short nonce", "provide", func(m rpccp.Message) {
		check(vatnet.ToAwait(must(must(m.Provide()).Recipient()).Struct()).SetNonce(make([]byte, 15)))
	}, "provide: nonce of 15 bytes, want 16", ""},
	{"zero nonce", "third-party answer", func(m rpccp.Message) {
		check(vatnet.ToComplete(must(must(m.ThirdPartyAnswer()).Completion()).Struct()).SetNonce(make([]byte, 16)))
	}, "thirdPartyAnswer: nonce of zeros, want random bytes", ""},
	{"many results", "call with kept results", func(m rpccp.Message) {
		must(vatnet.ToAwait(must(must(m.Call()).SendResultsTo().ThirdParty()).Struct()).NewResults(65))
	}, "call: 65 kept results, at most 64 are allowed", ""},
	{"long path of a result", "call with kept results", func(m rpccp.Message) {
		results := must(vatnet.ToAwait(must(must(m.Call()).SendResultsTo().ThirdParty()).Struct()).Results())
		must(results.At(0).NewPath(65))
	}, "call: path with 65 fields, at most 64 are allowed", ""},
	{"key without a value", "call with caps and metadata for its caller", func(m rpccp.Message) {
		must(callerIn(m).NewMetadata(3))
	}, "call: metadata has a key without a value", ""},
	{"many keys", "call with caps and metadata for its caller", func(m rpccp.Message) {
		must(callerIn(m).NewMetadata(130))
	}, "call: 130 texts of metadata, at most 128 are allowed", ""},
	{"much metadata", "call with caps and metadata for its caller", func(m rpccp.Message) {
		check(must(callerIn(m).NewMetadata(2)).Set(1, string(make([]byte, 8<<10+1))))
	}, "call: metadata of more than 8192 bytes", ""},
	{"many addresses", "resolve 5", func(m rpccp.Message) {
		must(contactIn(m).NewAddresses(17))
	}, "resolve: 17 addresses, at most 16 are allowed", ""},
	{"long address", "resolve 5", func(m rpccp.Message) {
		check(must(contactIn(m).NewAddresses(1)).Set(0, string(make([]byte, 257))))
	}, "resolve: address of 257 bytes, at most 256 are allowed", ""},
	{"many forwards", "resolve 7", func(m rpccp.Message) {
		must(contactIn(m).NewForwards(9))
	}, "resolve: 9 forwards, at most 8 are allowed", ""},
	{"short signature", "resolve 7", func(m rpccp.Message) {
		check(must(contactIn(m).Forwards()).At(0).SetSignature([]byte("short")))
	}, "resolve: forward with a signature of 5 bytes", ""},
}

// callerIn returns the CallContext of a Call.
func callerIn(m rpccp.Message) vatnet.CallContext {
	return vatnet.CallContext(must(capnp.Struct(must(must(m.Call()).Params())).Ptr(2)).Struct())
}

// contactIn returns the contact in a Resolve.
func contactIn(m rpccp.Message) vatnet.ToContact {
	return vatnet.ToContact(must(must(must(must(m.Resolve()).Cap()).ThirdPartyHosted()).Id()).Struct())
}

// corrupt makes the pointer in a word of seg lead beyond the end.
func corrupt(seg *capnp.Segment, at int) {
	p := seg.Data()[at*word:]
	le.PutUint64(p, 1000<<2|1<<32)
}
