package wire

import (
	"bytes"
	"flag"
	"reflect"
	"testing"

	"github.com/vatwork/vatwork/internal/testutil/wirepage"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

var updatePage = flag.Bool("update", false, "rewrite the examples of BYTES.md")

// TestWirePage compares the messages in BYTES.md with the codec, both ways. Their values are
// those in the text of the page.
func TestWirePage(t *testing.T) {
	alice, bob, carol, dave := vatID(0x0a), vatID(0x0b), vatID(0x0c), vatID(0x0d)
	nonce, embargo := rpc.Nonce{}, make([]byte, 16)
	for i := range embargo {
		nonce[i], embargo[i] = byte(i), byte(0xe0+i)
	}
	hosted := rpc.Payload{Content: rpc.Sole{}, Caps: []rpc.Descriptor{{Kind: rpc.SenderHosted}}}
	contact := func(c rpc.Contact) rpc.Descriptor {
		c.Host, c.Nonce, c.MayForward = carol, nonce, true
		return rpc.Descriptor{Kind: rpc.ThirdPartyHosted, ID: 1, Contact: &c}
	}
	disembargo := func(t rpc.Target) rpc.Message {
		return rpc.Message{Kind: rpc.Disembargo, Target: t, Context: rpc.AcceptEmbargo, Embargo: string(embargo)}
	}
	resolve := rpc.Message{Kind: rpc.Resolve, Cap: contact(rpc.Contact{Completion: rpc.Completion{Introducer: bob, Recipient: alice, Forwards: []rpc.Forward{{To: dave}}}})}
	made := map[string][]byte{}
	for _, x := range []struct {
		from byte
		name string
		m    rpc.Message
	}{
		{0x0b, "bootstrap bob>carol", rpc.Message{Kind: rpc.Bootstrap}},
		{0x0c, "return carol>bob 0", rpc.Message{Kind: rpc.Return, Payload: hosted}},
		{0x0b, "provide bob>carol", rpc.Message{Kind: rpc.Provide, ID: 1, Await: &rpc.Await{Recipient: alice, Nonce: nonce}}},
		{0x0b, "resolve bob>alice", rpc.Message{Kind: rpc.Resolve, Cap: contact(rpc.Contact{})}},
		{0x0a, "resolve alice>dave", resolve},
		{0x0d, "accept dave>carol", rpc.Message{Kind: rpc.Accept, Embargo: string(embargo), Completion: &rpc.Completion{
			Introducer: bob, Nonce: nonce, Recipient: alice, Forwards: signedForwards(t, resolve),
		}}},
		{0x0d, "disembargo dave>alice", disembargo(rpc.Target{})},
		{0x0a, "disembargo alice>bob", disembargo(rpc.Target{ID: 1})},
		{0x0b, "disembargo bob>carol", disembargo(rpc.Target{OnAnswer: true, ID: 1})},
		{0x0c, "return carol>bob 1", rpc.Message{Kind: rpc.Return, ID: 1}},
		{0x0c, "return carol>dave", rpc.Message{Kind: rpc.Return, Payload: hosted}},
		{0x0d, "finish dave>carol", rpc.Message{Kind: rpc.Finish}},
		{0x0d, "release dave>alice", rpc.Message{Kind: rpc.Release, ID: 1, Count: 1}},
	} {
		frame := must(codecOf(x.from).Append(nil, &x.m))
		made[x.name] = bytes.Clone(frame)
		var back rpc.Message
		check(codecOf(0x0c).Decode(newFrame(t, frame), &back))
		if x.name != "resolve alice>dave" && !reflect.DeepEqual(withoutContent(&back), withoutContent(&x.m)) {
			t.Errorf("%s is read as %+v, want %+v", x.name, back, x.m)
		}
	}
	if err := wirepage.Compare("../tests/BYTES.md", made, *updatePage); err != nil {
		t.Error(err)
	}
}

// signedForwards returns the forwards of a contact as they arrive, with the signature of alice.
func signedForwards(t *testing.T, resolve rpc.Message) []rpc.Forward {
	var m rpc.Message
	check(codecOf(0x0d).Decode(newFrame(t, must(codecOf(0x0a).Append(nil, &resolve))), &m))
	return m.Cap.Contact.Forwards
}
