package wire

import (
	"bytes"
	"crypto/ed25519"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"
	rpccp "capnproto.org/go/capnp/v3/std/capnp/rpc"

	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// Vats of the tests. The private key of each is made from 32 times its first letter.
var alice, bob, carol, dave = vatID('a'), vatID('b'), vatID('c'), vatID('d')

var noon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

func privateKey(letter byte) ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed(bytes.Repeat([]byte{letter}, ed25519.SeedSize))
}

func vatID(letter byte) rpc.VatID {
	return rpc.VatID(transport.KeyVatID(privateKey(letter).Public().(ed25519.PublicKey)))
}

// codecOf returns the codec of a vat of the tests.
func codecOf(letter byte) *Codec {
	return &Codec{
		Self: vatID(letter), Capabilities: 64,
		Sign: func(message []byte) []byte { return ed25519.Sign(privateKey(letter), message) },
		Now:  func() time.Time { return noon },
	}
}

// newFrame returns the message of a frame as transport delivers it.
func newFrame(t testing.TB, b []byte) *capnp.Message {
	t.Helper()
	frame, err := capnp.Unmarshal(bytes.Clone(b))
	if err != nil {
		t.Fatalf("Unmarshal(%x) = %v", b, err)
	}
	return frame
}

// newParams returns content that has every kind of pointer.
func newParams(t testing.TB) *Content {
	t.Helper()
	c, root, err := NewContent(capnp.ObjectSize{DataSize: 16, PointerCount: 7})
	if err != nil {
		t.Fatal(err)
	}
	root.SetUint64(8, 0x1122334455667788)
	seg := root.Segment()
	check(root.SetText(0, "text"))
	check(root.SetPtr(1, capnp.NewInterface(seg, 3).ToPtr()))
	bits := must(capnp.NewBitList(seg, 70))
	bits.Set(69, true)
	check(root.SetPtr(2, bits.ToPtr()))
	texts := must(capnp.NewTextList(seg, 2))
	check(texts.Set(1, "second"))
	check(root.SetPtr(3, texts.ToPtr()))
	structs := must(capnp.NewCompositeList(seg, capnp.ObjectSize{DataSize: 8, PointerCount: 1}, 3))
	check(structs.Struct(2).SetText(0, "deep"))
	check(root.SetPtr(4, structs.ToPtr()))
	check(root.SetPtr(5, must(capnp.NewStruct(seg, capnp.ObjectSize{})).ToPtr()))
	return c
}

type example struct {
	name string
	m    rpc.Message
}

// messages returns a message of every kind and form that a vat sends.
func messages(t testing.TB) []example {
	nonce, other := rpc.Nonce{1, 2, 3}, rpc.Nonce{15: 9}
	contact := func(c rpc.Contact) rpc.Descriptor {
		return rpc.Descriptor{Kind: rpc.ThirdPartyHosted, ID: 31, Contact: &c}
	}
	caps := []rpc.Descriptor{
		{}, {Kind: rpc.SenderHosted, ID: 1}, {Kind: rpc.SenderPromise, ID: 2}, {Kind: rpc.ReceiverHosted, ID: 3},
		{Kind: rpc.ReceiverAnswer, ID: 4, Path: rpc.PathOf(5, 600)},
		contact(rpc.Contact{Host: carol, Addresses: []string{"tcp!127.0.0.1:1", ""}, Completion: rpc.Completion{Nonce: nonce}, MayForward: true}),
		contact(rpc.Contact{Host: "plain:carol", Completion: rpc.Completion{Nonce: nonce}, OfCall: true}),
		contact(rpc.Contact{Host: carol, Completion: rpc.Completion{
			Introducer: bob, Nonce: nonce, Recipient: alice, Forwards: []rpc.Forward{{To: dave, Signature: strings.Repeat("s", 64)}},
		}}),
	}
	all := []example{
		{"abort", rpc.Message{Kind: rpc.Abort, Exception: &rpc.Exception{Type: rpc.Disconnected, Reason: "idle"}}},
		{"bootstrap", rpc.Message{Kind: rpc.Bootstrap, ID: 1}},
		{"call", rpc.Message{Kind: rpc.Call, ID: 2, Target: rpc.Target{ID: 3}, Method: rpc.Method{Interface: 1 << 63, Ordinal: 65535}}},
		{"call that may be forwarded", rpc.Message{Kind: rpc.Call, AllowThirdPartyTailCall: true}},
		{"call with caps", rpc.Message{Kind: rpc.Call, ID: 5, Payload: rpc.Payload{Caps: caps}}},
		{"call on an answer", rpc.Message{Kind: rpc.Call, Target: rpc.Target{OnAnswer: true, ID: 4, Path: rpc.PathOf(1, 2)}}},
		{"call on a root", rpc.Message{Kind: rpc.Call, Target: rpc.Target{OnAnswer: true, ID: 4}}},
		{"call to yourself", rpc.Message{Kind: rpc.Call, ResultsTo: rpc.Yourself}},
		{"call to a third party", rpc.Message{Kind: rpc.Call, ResultsTo: rpc.ThirdParty, Await: &rpc.Await{Recipient: alice, Nonce: nonce, Addresses: []string{"unix!/a"}}}},
		{"call with kept results", rpc.Message{Kind: rpc.Call, ResultsTo: rpc.ThirdParty, Await: &rpc.Await{
			Recipient: alice, Kept: []rpc.KeptResult{{Path: "", Nonce: nonce}, {Path: rpc.PathOf(7, 8), Nonce: other}},
		}}},
		{"call with a deadline for its caller", rpc.Message{Kind: rpc.Call, ID: 6, Caller: &rpc.CallContext{Deadline: noon.Add(time.Hour)}}},
		{"call with caps and metadata for its caller", rpc.Message{Kind: rpc.Call, Caller: &rpc.CallContext{
			Deadline: noon.Add(1), Metadata: []string{"tenant", "7", "seven b", "", "eight by", "tes"}, Stream: 7, IsStreaming: true,
		}, Payload: rpc.Payload{Caps: caps}}},
		{"return", rpc.Message{Kind: rpc.Return, ID: 9}},
		{"return with flags", rpc.Message{Kind: rpc.Return, ReleaseParamCaps: true, NoFinishNeeded: true}},
		{"return with caps", rpc.Message{Kind: rpc.Return, Payload: rpc.Payload{Caps: caps}}},
		{"return of an exception", rpc.Message{Kind: rpc.Return, Returns: rpc.Failure, Exception: &rpc.Exception{Type: rpc.NotImplemented, Reason: "no", Trace: "here"}}},
		{"return of an exception with details", rpc.Message{Kind: rpc.Return, Returns: rpc.Failure, Exception: &rpc.Exception{
			Reason: "no", Details: []rpc.Detail{{ID: 1 << 63, Data: "why"}, {ID: 2, Data: "eight by"}},
		}}},
		{"return canceled", rpc.Message{Kind: rpc.Return, Returns: rpc.Canceled}},
		{"return elsewhere", rpc.Message{Kind: rpc.Return, Returns: rpc.ResultsSentElsewhere}},
		{"return from question", rpc.Message{Kind: rpc.Return, Returns: rpc.TakeFromOtherQuestion, OtherQuestion: 7}},
		{"return from a third party", rpc.Message{Kind: rpc.Return, Returns: rpc.AwaitFromThirdParty, Await: &rpc.Await{Recipient: carol, Nonce: nonce}}},
		{"finish", rpc.Message{Kind: rpc.Finish, ID: 1 << 31}},
		{"finish with caps", rpc.Message{Kind: rpc.Finish, ID: 1, ReleaseResultCaps: true}},
		{"finish of a call that has to begin", rpc.Message{Kind: rpc.Finish, ID: 1, LetBegin: true}},
		{"resolve of an exception", rpc.Message{Kind: rpc.Resolve, ID: 4, Exception: &rpc.Exception{Reason: "broken"}}},
		{"release", rpc.Message{Kind: rpc.Release, ID: 5, Count: 6}},
		{"disembargo there", rpc.Message{Kind: rpc.Disembargo, ID: 5, Target: rpc.Target{ID: 6}}},
		{"disembargo back", rpc.Message{Kind: rpc.Disembargo, Context: rpc.ReceiverLoopback, ID: 5, Target: rpc.Target{OnAnswer: true, ID: 6}}},
		{"disembargo of an accept", rpc.Message{Kind: rpc.Disembargo, Context: rpc.AcceptEmbargo, Embargo: "e", Target: rpc.Target{ID: 6}}},
		{"provide", rpc.Message{Kind: rpc.Provide, ID: 5, Target: rpc.Target{ID: 6}, Await: &rpc.Await{Recipient: alice, Nonce: nonce}}},
		{"accept", rpc.Message{Kind: rpc.Accept, ID: 5, Completion: &rpc.Completion{Introducer: bob, Nonce: nonce}}},
		{"accept with an embargo", rpc.Message{Kind: rpc.Accept, Completion: &rpc.Completion{Introducer: bob, Nonce: nonce}, Embargo: strings.Repeat("e", 64)}},
		{"third-party answer", rpc.Message{Kind: rpc.ThirdPartyAnswer, ID: 1 << 30, Completion: &rpc.Completion{Introducer: bob, Nonce: nonce}}},
	}
	for i, d := range caps {
		all = append(all, example{fmt.Sprintf("resolve %d", i), rpc.Message{Kind: rpc.Resolve, ID: 4, Cap: d}})
	}
	for _, x := range all {
		if hasPayload(&x.m) {
			x.name, x.m.Payload.Content = x.name+" and content", newParams(t)
			all = append(all, x)
		}
	}
	empty, _, err := NewContent(capnp.ObjectSize{})
	check(err)
	all = append(all, example{"call with empty content", rpc.Message{Kind: rpc.Call, Payload: rpc.Payload{Content: empty}}})
	sole := rpc.Payload{Caps: caps[1:2], Content: rpc.Sole{}}
	all = append(all, example{"return of a sole capability", rpc.Message{Kind: rpc.Return, Payload: sole}})
	for _, x := range all {
		all = append(all, example{"unimplemented " + x.name, rpc.Message{Kind: rpc.Unimplemented, Original: &x.m}})
	}
	return all
}

func hasPayload(m *rpc.Message) bool {
	return m.Kind == rpc.Call || m.Kind == rpc.Return && m.Returns == rpc.Results
}

// messageNamed returns the message with the given name.
func messageNamed(t testing.TB, name string) *rpc.Message {
	t.Helper()
	for _, x := range messages(t) {
		if x.name == name {
			return &x.m
		}
	}
	t.Fatalf("there is no message %q", name)
	return nil
}

// withoutContent returns m without the fields that differ between two copies of one message.
func withoutContent(m *rpc.Message) *rpc.Message {
	x := *m
	x.Payload.Content, x.Payload.Size = nil, 0
	if x.Original != nil {
		x.Original = withoutContent(x.Original)
	}
	return &x
}

func TestRoundTrip(t *testing.T) {
	c := codecOf('a')
	twice := rpc.Message{Kind: rpc.Accept, Completion: &rpc.Completion{Introducer: bob, Nonce: rpc.Nonce{1}, Recipient: alice, Forged: true, Forwards: []rpc.Forward{
		{To: dave, Signature: strings.Repeat("s", 64)}, {To: carol, Signature: strings.Repeat("t", 64)},
	}}}
	for _, tt := range append(messages(t), example{"accept of what was forwarded twice", twice}) {
		t.Run(tt.name, func(t *testing.T) {
			m := &tt.m
			b, err := c.Append([]byte("before"), m)
			if err != nil {
				t.Fatalf("Append(%+v) = %v", m, err)
			}
			var got rpc.Message
			if err := c.Decode(newFrame(t, b[len("before"):]), &got); err != nil {
				t.Fatalf("Decode = %v", err)
			}
			if !reflect.DeepEqual(withoutContent(&got), withoutContent(m)) {
				t.Errorf("Decode = %+v, want %+v", got, *m)
			}
			compareContent(t, got.Payload.Content, m.Payload.Content)
		})
	}
}

func compareContent(t *testing.T, got, want rpc.Content) {
	t.Helper()
	if want, ok := want.(*Content); ok {
		same, err := capnp.Equal(must(got.(*Content).Message().Root()), must(want.Message().Root()))
		if !same || err != nil {
			t.Errorf("content differs: Equal = %v, %v", same, err)
		}
		return
	}
	if (got == nil) != (want == nil) || got != nil && got.CapAt("") != want.CapAt("") {
		t.Errorf("content = %v, want %v", got, want)
	}
}

// The frames in testdata/messages.txt were written by generated code.
func TestAppendAgreesWithGeneratedCode(t *testing.T) {
	want := map[string]string{}
	for line := range strings.Lines(string(must(os.ReadFile("testdata/messages.txt")))) {
		name, frame, _ := strings.Cut(strings.TrimSpace(line), ": ")
		want[name] = frame
	}
	for _, tt := range messages(t) {
		if strings.Contains(tt.name, "for its caller") {
			continue // see TestCallerAgreesWithGeneratedCode
		}
		if got := hex.EncodeToString(must(codecOf('a').Append(nil, &tt.m))); got != want[tt.name] {
			t.Errorf("Append(%s) = %s, want %s", tt.name, got, want[tt.name])
		}
	}
}

func TestCallerAgreesWithGeneratedCode(t *testing.T) {
	m := messageNamed(t, "call with caps and metadata for its caller and content")
	call := must(must(rpccp.ReadRootMessage(newFrame(t, must(codecOf('a').Append(nil, m))))).Call())
	params := must(call.Params())
	if n := must(params.CapTable()).Len(); n != len(m.Payload.Caps) {
		t.Errorf("CapTable has %d entries, want %d", n, len(m.Payload.Caps))
	}
	same, err := capnp.Equal(must(params.Content()), must(m.Payload.Content.(*Content).Message().Root()))
	if !same || err != nil {
		t.Errorf("content differs: Equal = %v, %v", same, err)
	}
	caller := vatnet.CallContext(must(capnp.Struct(params).Ptr(2)).Struct())
	if got := caller.Timeout(); got != 1 {
		t.Errorf("Timeout = %d, want 1", got)
	}
	if id, is := caller.Stream(), caller.IsStreaming(); id != 7 || !is {
		t.Errorf("Stream, IsStreaming = %d, %v, want 7, true", id, is)
	}
	var got []string
	for i, list := 0, must(caller.Metadata()); i < list.Len(); i++ {
		got = append(got, must(list.At(i)))
	}
	if !slices.Equal(got, m.Caller.Metadata) {
		t.Errorf("Metadata = %q, want %q", got, m.Caller.Metadata)
	}
}

func TestTokenAndAccountAgreeWithGeneratedCode(t *testing.T) {
	for _, token := range []rpc.Token{{}, {IsIncidental: true}, {IsIncidental: true, IsCallback: true}} {
		m := rpc.Message{Kind: rpc.Call, Caller: &rpc.CallContext{Token: &token, Account: 77}}
		caller := callerIn(must(rpccp.ReadRootMessage(newFrame(t, must(codecOf('a').Append(nil, &m))))))
		if caller.DrainTime() != 1 || caller.IsIncidental() != token.IsIncidental || caller.IsCallback() != token.IsCallback || caller.Account() != 77 {
			t.Errorf("an expired token %+v and the account 77 are read as %d ns, %v, %v and %d",
				token, caller.DrainTime(), caller.IsIncidental(), caller.IsCallback(), caller.Account())
		}
	}
}

// TestDetailsWithinBounds writes and reads more details than are allowed. Those of the peer all
// lead to the same data.
func TestDetailsWithinBounds(t *testing.T) {
	tests := []struct {
		name       string
		sent, size int
		want       int
	}{
		{"allowed", rpc.MaxDetails, rpc.MaxDetailBytes / rpc.MaxDetails, rpc.MaxDetails},
		{"too many", rpc.MaxDetails + 1, 1, rpc.MaxDetails},
		{"too large", 3, rpc.MaxDetailBytes/2 + 1, 1},
		{"one too large", 1, rpc.MaxDetailBytes + 1, 0},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c, data := codecOf('a'), strings.Repeat("x", tt.size)
			msg, seg := capnp.NewSingleSegmentMessage(nil)
			e := must(must(must(rpccp.NewRootMessage(seg)).NewReturn()).NewException())
			shared := must(capnp.NewData(seg, []byte(data)))
			details := must(e.NewDetails(int32(tt.sent)))
			sent := &rpc.Message{Kind: rpc.Return, Returns: rpc.Failure, Exception: &rpc.Exception{}}
			for i := range tt.sent {
				check(capnp.Struct(details.At(i)).SetPtr(0, shared.ToPtr()))
				sent.Exception.Details = append(sent.Exception.Details, rpc.Detail{Data: data})
			}
			written := must(rpccp.ReadRootMessage(newFrame(t, must(c.Append(nil, sent)))))
			if got := must(must(must(written.Return()).Exception()).Details()).Len(); got != tt.want {
				t.Errorf("Append of %d details of %d bytes writes %d, want %d", tt.sent, tt.size, got, tt.want)
			}
			for _, frame := range [][]byte{must(msg.Marshal()), must(c.Append(nil, sent))} {
				var m rpc.Message
				check(c.Decode(newFrame(t, frame), &m))
				if got := len(m.Exception.Details); got != tt.want {
					t.Errorf("Decode of %d details of %d bytes = %d of them, want %d", tt.sent, tt.size, got, tt.want)
				}
			}
		})
	}
}

// Content of a peer is forwarded without the bytes that no pointer leads to.
func TestForwardedContentIsCopied(t *testing.T) {
	c := codecOf('a')
	const secret = 0x5ec4e75ec4e7
	m := &rpc.Message{Kind: rpc.Call, Method: rpc.Method{Interface: secret}, Payload: rpc.Payload{Content: newParams(t)}}
	var got rpc.Message
	check(c.Decode(newFrame(t, must(c.Append(nil, m))), &got))
	next := must(c.Append(nil, &rpc.Message{Kind: rpc.Return, Payload: got.Payload}))
	if bytes.Contains(next, le.AppendUint64(nil, secret)) {
		t.Errorf("the Return has the interface id of the Call that its content came with: %x", next)
	}
	var last rpc.Message
	check(c.Decode(newFrame(t, next), &last))
	compareContent(t, last.Payload.Content, m.Payload.Content)
}

func TestContentOfSeveralSegments(t *testing.T) {
	msg, seg := capnp.NewMultiSegmentMessage(nil)
	call := must(must(rpccp.NewRootMessage(seg)).NewCall())
	must(capnp.NewData(seg, make([]byte, 900))) // fills the segment
	params := must(call.NewParams())
	want := newParams(t)
	check(params.SetContent(must(want.Message().Root())))
	if msg.NumSegments() < 2 {
		t.Fatalf("NumSegments = %d, want 2 at least", msg.NumSegments())
	}
	c, b := codecOf('a'), must(msg.Marshal())
	var m rpc.Message
	check(c.Decode(newFrame(t, b), &m))
	compareContent(t, m.Payload.Content, want)
	if got := m.Payload.Content.CapAt(rpc.PathOf(1)); got != 0 {
		t.Errorf("CapAt(1) = %d, want 0", got) // SetContent has made a capability table of its own
	}
	var again rpc.Message
	check(c.Decode(newFrame(t, must(c.Append(nil, &m))), &again))
	compareContent(t, again.Payload.Content, want)
}

// A double-far pointer leads to a struct of a segment without room for a landing pad.
func TestDoubleFarPointer(t *testing.T) {
	segments := [][]uint64{
		{1<<32 | farPointer | 4},                         // the root: at the first word of segment 1
		{2<<32 | farPointer, 1<<32 | 1<<48},              // in segment 2, a struct of one word and one pointer
		{uint64(rpccp.Message_Which_finish), 1 << 32, 7}, // a Message, the pointer to its body, and the body
	}
	frame := le.AppendUint64(nil, 2|1<<32)
	frame = le.AppendUint64(frame, 2|3<<32)
	for _, words := range segments {
		for _, w := range words {
			frame = le.AppendUint64(frame, w)
		}
	}
	var m rpc.Message
	check(codecOf('a').Decode(newFrame(t, frame), &m))
	if m.Kind != rpc.Finish || m.ID != 7 {
		t.Errorf("Decode = %+v, want Finish 7", m)
	}
}

// Frames of a connection are reused when they are released.
func TestFramesOfTransport(t *testing.T) {
	memory := transport.NewMemory()
	a, b := must(memory.Vat("a", transport.Config{})), must(memory.Vat("b", transport.Config{}))
	defer b.Close()
	defer a.Close()
	to := must(a.Dial(t.Context(), b.LocalID(), b.Addrs()))
	defer to.Close()
	from := must(b.Accept())
	defer from.Close()
	c, want := codecOf('a'), newParams(t)
	for i := range uint32(100) {
		sent := rpc.Message{Kind: rpc.Call, ID: i, Payload: rpc.Payload{Content: want}}
		frame := must(c.Append(nil, &sent))
		check(to.WriteFrames([][]byte{frame, must(c.Append(nil, &rpc.Message{Kind: rpc.Finish, ID: i}))}))
		var call, finish rpc.Message
		check(c.Decode(must(from.ReadFrame()), &call))
		check(c.Decode(must(from.ReadFrame()), &finish))
		if call.ID != i || finish.ID != i {
			t.Errorf("Decode = call %d and finish %d, want %d", call.ID, finish.ID, i)
		}
		if got, want := call.Payload.Size, len(frame)-word; got != want {
			t.Errorf("Size = %d, want %d", got, want)
		}
		compareContent(t, call.Payload.Content, want)
		call.Payload.Content.(*Content).Release()
	}
}

func TestCapAt(t *testing.T) {
	c := newParams(t)
	tests := []struct {
		name string
		path rpc.Path
		want int
	}{
		{"root", "", rpc.NotACap},
		{"capability", rpc.PathOf(1), 3},
		{"field of a capability", rpc.PathOf(1, 0), rpc.NotACap},
		{"text", rpc.PathOf(0), rpc.NotACap},
		{"null", rpc.PathOf(6), rpc.NullCap},
		{"field of null", rpc.PathOf(6, 1), rpc.NullCap},
		{"field of an empty struct", rpc.PathOf(5, 1), rpc.NullCap},
		{"field that does not exist", rpc.PathOf(700), rpc.NullCap},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got := c.CapAt(tt.path); got != tt.want {
				t.Errorf("CapAt(%x) = %d, want %d", tt.path, got, tt.want)
			}
		})
	}
}

func TestLongExceptionIsCut(t *testing.T) {
	c := codecOf('a')
	long := &rpc.Message{Kind: rpc.Abort, Exception: &rpc.Exception{Reason: strings.Repeat("ü", maxText)}}
	var m rpc.Message
	check(c.Decode(newFrame(t, must(c.Append(nil, long))), &m))
	if got := m.Exception.Reason; len(got) > maxText || len(got) < maxText-8 || !strings.HasSuffix(got, "ü…") {
		t.Errorf("reason of %d bytes that ends in %q, want %d and %q", len(got), got[len(got)-8:], maxText, "ü…")
	}
}

// forwardedTo returns a Resolve with a contact at host. Bob has introduced alice to it, and she
// forwards it to next.
func forwardedTo(host, next rpc.VatID) *rpc.Message {
	return &rpc.Message{Kind: rpc.Resolve, Cap: rpc.Descriptor{Kind: rpc.ThirdPartyHosted, ID: 8, Contact: &rpc.Contact{
		Host:       host,
		Completion: rpc.Completion{Nonce: rpc.Nonce{1}, Introducer: bob, Recipient: alice, Forwards: []rpc.Forward{{To: next}}},
	}}}
}

func TestForwardIsSigned(t *testing.T) {
	var m rpc.Message
	check(codecOf('d').Decode(newFrame(t, must(codecOf('a').Append(nil, forwardedTo(carol, dave)))), &m))
	contact := m.Cap.Contact
	tests := []struct {
		name   string
		change func(*rpc.Completion)
		forged bool
	}{
		{"as it came", func(*rpc.Completion) {}, false},
		{"other nonce", func(x *rpc.Completion) { x.Nonce[3]++ }, true},
		{"other introducer", func(x *rpc.Completion) { x.Introducer = dave }, true},
		{"other recipient", func(x *rpc.Completion) { x.Forwards = []rpc.Forward{{To: bob, Signature: x.Forwards[0].Signature}} }, true},
		{"no signature", func(x *rpc.Completion) { x.Forwards = []rpc.Forward{{To: dave}} }, true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			x := &rpc.Completion{Introducer: bob, Nonce: contact.Nonce, Recipient: alice, Forwards: contact.Forwards}
			tt.change(x)
			var got rpc.Message
			check(codecOf('c').Decode(newFrame(t, must(codecOf('d').Append(nil, &rpc.Message{Kind: rpc.Accept, Completion: x}))), &got))
			if got.Completion.Forged != tt.forged {
				t.Errorf("Forged = %v, want %v", got.Completion.Forged, tt.forged)
			}
		})
	}
}

// A contact that comes back to its host is never shown to another vat, so it is checked when it
// arrives.
func TestForgedContactOfThisVatIsItsVine(t *testing.T) {
	honest := must(codecOf('a').Append(nil, forwardedTo(carol, carol)))
	forged := must(codecOf('d').Append(nil, forwardedTo(carol, carol))) // dave signs for alice
	for _, tt := range []struct {
		name  string
		frame []byte
		want  rpc.DescriptorKind
	}{{"honest", honest, rpc.ThirdPartyHosted}, {"forged", forged, rpc.SenderHosted}} {
		t.Run(tt.name, func(t *testing.T) {
			var m rpc.Message
			check(codecOf('c').Decode(newFrame(t, tt.frame), &m))
			if m.Cap.Kind != tt.want || m.Cap.ID != 8 {
				t.Errorf("Cap = %+v, want kind %d and id 8", m.Cap, tt.want)
			}
		})
	}
}

func TestLevelOne(t *testing.T) {
	c := codecOf('a')
	c.LevelOne = true
	for _, name := range []string{"provide", "accept", "third-party answer", "call to a third party", "call with kept results"} {
		var m, back rpc.Message
		sent := messageNamed(t, name)
		check(c.Decode(newFrame(t, must(c.Append(nil, sent))), &m))
		if m.Kind != rpc.Unknown || m.Payload.Content == nil {
			t.Errorf("Decode(%s) = %+v, want kind Unknown with content", name, m)
			continue
		}
		check(codecOf('b').Decode(newFrame(t, must(c.Append(nil, &rpc.Message{Kind: rpc.Unimplemented, Original: &m}))), &back))
		if !reflect.DeepEqual(back.Original, sent) {
			t.Errorf("%s comes back as %+v, want %+v", name, back.Original, sent)
		}
	}
	var m rpc.Message
	if err := c.Decode(newFrame(t, must(c.Append(nil, messageNamed(t, "return from a third party")))), &m); err == nil {
		t.Error("Decode allows a Return from a third party")
	}
	check(c.Decode(newFrame(t, must(c.Append(nil, messageNamed(t, "resolve 5")))), &m))
	if want := (rpc.Descriptor{Kind: rpc.SenderHosted, ID: 31}); m.Cap != want {
		t.Errorf("contact = %+v, want %+v", m.Cap, want)
	}
}

func TestAppendRefuses(t *testing.T) {
	tests := []struct {
		name string
		m    rpc.Message
	}{
		{"unknown message", rpc.Message{}},
		{"unknown descriptor", rpc.Message{Kind: rpc.Resolve, Cap: rpc.Descriptor{Kind: rpc.UnknownDescriptor}}},
		{"malformed vat id", rpc.Message{Kind: rpc.Provide, Await: &rpc.Await{Recipient: "alice"}}},
		{"foreign content", rpc.Message{Kind: rpc.Call, Payload: rpc.Payload{Content: struct{ rpc.Sole }{}}}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if b, err := codecOf('a').Append([]byte("before"), &tt.m); err == nil || string(b) != "before" {
				t.Errorf("Append = %q, %v, want %q and an error", b, err, "before")
			}
		})
	}
}

// Every mistake in a message gives an error that names the mistake.
func TestDecodeRefuses(t *testing.T) {
	for _, tt := range malformed {
		t.Run(tt.name, func(t *testing.T) {
			msg, seg := capnp.NewSingleSegmentMessage(nil)
			root := must(rpccp.NewRootMessage(seg))
			if tt.of != "" {
				from := newFrame(t, must(codecOf('a').Append(nil, messageNamed(t, tt.of))))
				check(capnp.Struct(root).CopyFrom(must(from.Root()).Struct()))
			}
			tt.write(root)
			m := rpc.Message{ID: 1}
			err := codecOf('a').Decode(newFrame(t, must(msg.Marshal())), &m)
			var form *rpc.Fault
			if !errors.As(err, &form) || form.Reason != tt.want || form.Limit != tt.limit {
				t.Errorf("Decode = %v, want %q for the limit %q", err, tt.want, tt.limit)
			}
			if !reflect.DeepEqual(m, rpc.Message{}) {
				t.Errorf("Decode leaves %+v, want nothing", m)
			}
		})
	}
}

// must and check panic on an error that only a mistake in these tests can cause.
func must[T any](v T, err error) T {
	check(err)
	return v
}

var check = fixture.PanicIf
