package wire

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
)

var (
	someMethod    = rpc.Method{Interface: 0x1122334455667788, Ordinal: 2}
	numberMessage = messageOf(uint64(structOf(1, 0)), 7)
)

func messageOf(words ...uint64) rpc.Messages {
	var segment []byte
	for _, w := range words {
		segment = le.AppendUint64(segment, w)
	}
	return slices.Clip(rpc.Messages(nil).Add(someMethod, segment))
}

func bundleOf(entries ...rpc.Short) (b rpc.Bundle) {
	for _, x := range entries {
		x.Count = len(x.Messages) // Add only asks whether there are any.
		b = b.Add(&x)
	}
	return b
}

func shortCaps(kinds ...rpc.DescriptorKind) (c rpc.ShortCaps) {
	c.Len = uint8(copy(c.Kinds[:], kinds))
	return c
}

func bundleFrame(b rpc.Bundle, caller *rpc.CallContext) *capnp.Message {
	m := rpc.Message{Kind: rpc.Call, Method: rpc.Bundled, Caller: caller, Payload: rpc.Payload{Content: &b}}
	return must(capnp.Unmarshal(must(new(Codec).Append(nil, &m))))
}

var oneWayCaller = &rpc.CallContext{IsStreaming: true}

var sampleBundles = map[rpc.Bundling][]rpc.Bundle{
	rpc.RegularBundle: {
		bundleOf(rpc.Short{ID: 1}, rpc.Short{Messages: numberMessage, Route: 5}, rpc.Short{}),
		bundleOf(rpc.Short{Messages: slices.Repeat(numberMessage, 3)}, rpc.Short{ID: 9, Messages: messageOf(emptyStruct)}),
		bundleOf(rpc.Short{Messages: messageOf(onePointer, capPointer), Caps: shortCaps(rpc.SenderHosted)}),
		bundleOf(rpc.Short{Messages: numberMessage, Caps: shortCaps(rpc.SenderHosted, rpc.ReceiverHosted)}), // too many
		bundleOf(rpc.Short{Messages: numberMessage}, rpc.Short{Messages: numberMessage}),                    // an id in use
		bundleOf(rpc.Short{Messages: numberMessage, Export: 1}),
		bundleOf(rpc.Short{}, rpc.Short{}),
	},
	rpc.IrregularBundle: {
		bundleOf(rpc.Short{Messages: messageOf(0)}),
		bundleOf(rpc.Short{Messages: messageOf(onePointer, onePointer|emptyStruct)}), // contains itself
	},
	rpc.NoBundle: {
		nil,
		bundleOf(rpc.Short{Messages: messageOf(uint64(structOf(2, 0)), 7)}),
		make([]byte, rpc.MaxBundleBytes+word),
		bundleOf(rpc.Short{Messages: numberMessage})[:5*word],
		bundleOf(rpc.Short{Messages: messageOf()}),
		bundleOf(rpc.Short{Messages: slices.Repeat(numberMessage, 33)}),
		bundleOf(rpc.Short{Messages: slices.Repeat(numberMessage, 2), Caps: shortCaps(rpc.SenderHosted)}),
		bundleOf(rpc.Short{Messages: numberMessage, Caps: shortCaps(rpc.ThirdPartyHosted)}),
		bundleOf(rpc.Short{Messages: rpc.Messages(nil).Add(rpc.Bundled, make([]byte, word))}),
	},
}

func TestCheckBundle(t *testing.T) {
	var m rpc.Message
	for want, all := range sampleBundles {
		for _, b := range all {
			if err := new(Codec).Decode(bundleFrame(b, oneWayCaller), &m); err != nil || m.Bundling != want {
				t.Errorf("%.64x is of kind %d with the error %v, want kind %d", b, m.Bundling, err, want)
			}
		}
	}
	for _, caller := range []*rpc.CallContext{nil, {IsStreaming: true, Stream: 1}, {IsStreaming: true, Account: 1}} {
		check(new(Codec).Decode(bundleFrame(bundleOf(rpc.Short{Messages: numberMessage}), caller), &m))
		if m.Bundling != rpc.NoBundle {
			t.Errorf("a call with the context %+v was accepted", caller)
		}
	}
}

// TestBundleFormat has the layout of docs/contributing/wire.md.
func TestBundleFormat(t *testing.T) {
	caps := shortCaps(rpc.SenderHosted, rpc.ReceiverHosted)
	caps.IDs = [rpc.MaxShortCaps]uint32{5, 6}
	got := fmt.Sprintf("%x", bundleOf(rpc.Short{ID: 1}, rpc.Short{ID: 2, Export: 3, Route: 4, Caps: caps, Messages: numberMessage}))
	const want = "0100000000000000" + "0200000020000200" + "0300000004000000" + "0100000005000000" + "0300000006000000" +
		"8877665544332211" + "0200000010000000" + "0000000001000000" + "0700000000000000"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// A bundleReceiver is a vat with one export and two open questions. Its object keeps all messages waiting.
type bundleReceiver struct {
	t    *testing.T
	core *session.Core
	s    *session.Session
}

type waitingMessage struct {
	session.ThinAnswer
	method rpc.Method
	call   *session.Call
}

func (m *waitingMessage) Inflate() { m.Adopt(m, m.method, oneWayCaller, &m.call) }

func (bundleReceiver) TakesThin(m rpc.Method) bool { return !m.IsRuntime() }

func (r bundleReceiver) TakeThin(a session.ThinAnswer, x *rpc.Short, _ *rpc.CallContext, _ [rpc.MaxShortCaps]graph.Destination) session.Thin {
	for _, segment := range x.Messages.All() {
		if err := new(View).Show(segment, true, MaxDepth); err != nil && x.Count == 1 {
			r.t.Errorf("the codec has vouched for %x: %v", segment, err)
		}
	}
	return &waitingMessage{ThinAnswer: a, method: x.Method()}
}

func newBundleReceiver(t *testing.T) *bundleReceiver {
	r := &bundleReceiver{t: t}
	r.core = session.New(session.Config{
		ID: "vat", Limits: session.Limits{Capabilities: 1, Imports: 3, Answers: 4},
		NewNonce: func() rpc.Nonce { return rpc.Nonce{1} }, Bootstrap: func(rpc.VatID) graph.Destination { return r.core.NewObject(r) },
	})
	r.core.Turn(func() {
		r.s = r.core.Session("peer")
		r.s.Open(session.AllFeatures)
		r.s.Bootstrap()
		r.s.Bootstrap()
	})
	r.s.Receive(&rpc.Message{Kind: rpc.Bootstrap})
	r.s.Receive(&rpc.Message{Kind: rpc.Finish})
	return r
}

func (r *bundleReceiver) receive(frame *capnp.Message) {
	var m rpc.Message
	check((&Codec{Capabilities: 1}).Decode(frame, &m))
	if f := r.s.Receive(&m); f != nil {
		r.t.Fatalf("%v\n%s", f, f.Stack)
	}
}

// end describes the session, and then checks that it can end.
func (r *bundleReceiver) end() string {
	_, calls := r.s.OpenCalls()
	state := fmt.Sprint(r.s.Err(), r.s.Counts(), calls, r.core.Exceeded())
	f := r.core.Turn(func() {
		for _, e := range r.s.Entries(1000) {
			state += fmt.Sprintln(e.Kind, e.State, e.Method)
		}
		r.s.End(rpc.ErrClosed)
	})
	if f != nil || slices.ContainsFunc(r.s.Usage(), func(u session.Usage) bool { return u.Used != 0 }) {
		r.t.Errorf("the session has ended with %v, and uses %v", f, r.s.Usage())
	}
	return state
}

// FuzzBundle gives one vat a bundle, and another the frames that it stands for. Both must end up in the same state.
func FuzzBundle(f *testing.F) {
	for kind := range rpc.FromBundle {
		for _, b := range sampleBundles[kind] {
			f.Add([]byte(b))
		}
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		b = bytes.Clone(b[:len(b)/word*word])
		var m rpc.Message
		check(new(Codec).Decode(bundleFrame(b, oneWayCaller), &m))
		bundled, expanded := newBundleReceiver(t), newBundleReceiver(t)
		bundled.receive(bundleFrame(b, oneWayCaller))
		if !ExpandBundle(bundleFrame(b, oneWayCaller), expanded.receive) && bundled.s.IsOpen() {
			t.Error("the session has survived a malformed bundle")
		}
		// ExpandBundle copies only what is readable, so irregular parameters may fail in another way.
		if got, want := bundled.end(), expanded.end(); got != want && m.Bundling == rpc.RegularBundle {
			t.Errorf("bundled:  %s\nexpanded: %s", got, want)
		}
	})
}
