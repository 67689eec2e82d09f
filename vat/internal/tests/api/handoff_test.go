package api

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/testapi"
	"github.com/vatwork/vatwork/vat/internal/wire"
	"github.com/vatwork/vatwork/vat/kernel"
)

// keys are the identities of the vats of a test.
type keys map[string]*transport.Identity

func newKeys(t *testing.T, names ...string) keys {
	t.Helper()
	all := keys{}
	for _, name := range names {
		id, err := transport.NewIdentity()
		if err != nil {
			t.Fatal(err)
		}
		all[name] = id
	}
	return all
}

func (k keys) listen(t *testing.T, name, address string) transport.Network {
	t.Helper()
	n, err := transport.ListenTLS(address, k[name], transport.Config{Name: name})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// accept sends an Accept for x, and reports whether it returns a capability.
func (p *rawPeer) accept(x wire.Introduced) bool {
	p.t.Helper()
	c := &rpc.Completion{Introducer: rpc.VatID(x.Introducer), Nonce: x.Nonce, Recipient: rpc.VatID(x.Recipient)}
	for _, f := range x.Forwards {
		c.Forwards = append(c.Forwards, rpc.Forward{To: rpc.VatID(f.To), Signature: string(f.Signature)})
	}
	r := p.ask(rpc.Message{Kind: rpc.Accept, Completion: c})
	return r.Returns == rpc.Results && len(r.Payload.Caps) == 1
}

// TestAcceptChecked lets Bob provide a capability of Carol's to Alice, who may forward it to others.
// Carol accepts only recipients with valid signatures for each forward. She logs and counts each
// refusal.
func TestAcceptChecked(t *testing.T) {
	k := newKeys(t, "alice", "bob", "carol", "dave", "erin", "mallory")
	var log lockedBuffer
	_, offer := newProbe()
	carol, err := vat.New(vat.Config{
		Network: k.listen(t, "carol", "127.0.0.1:0"), Bootstrap: capnp.Client(offer), Logger: slog.New(slog.NewTextHandler(&log, nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer kernel.Of(carol).Abort()
	peers := map[string]*rawPeer{}
	for name := range k {
		if name != "carol" {
			peers[name] = dialRaw(t, k.listen(t, name, ""), carol)
		}
	}
	bob := peers["bob"]
	offered := bob.ask(rpc.Message{Kind: rpc.Bootstrap}).Payload.Caps[0].ID

	forward := func(x wire.Introduced, by, to string) wire.Introduced {
		x, err := x.Forward(k[to].ID(), k[by].Sign)
		if err != nil {
			t.Fatal(err)
		}
		return x
	}
	id := func(name string) transport.VatID { return k[name].ID() }
	for i, tt := range []struct {
		name, by string
		change   func(wire.Introduced) wire.Introduced
		ok       bool
	}{
		{"as introduced", "alice", func(x wire.Introduced) wire.Introduced { return x }, true},
		{"forwarded", "dave", func(x wire.Introduced) wire.Introduced { return forward(x, "alice", "dave") }, true},
		{"forwarded twice", "erin", func(x wire.Introduced) wire.Introduced {
			return forward(forward(x, "alice", "dave"), "dave", "erin")
		}, true},
		{"forwarded back", "alice", func(x wire.Introduced) wire.Introduced {
			return forward(forward(x, "alice", "dave"), "dave", "alice")
		}, true},
		{"not for her", "mallory", func(x wire.Introduced) wire.Introduced { return x }, false},
		{"forwarded to another", "mallory", func(x wire.Introduced) wire.Introduced { return forward(x, "alice", "dave") }, false},
		{"forwarded by herself", "mallory", func(x wire.Introduced) wire.Introduced { return forward(x, "mallory", "mallory") }, false},
		{"first forward missing", "erin", func(x wire.Introduced) wire.Introduced {
			x = forward(forward(x, "alice", "dave"), "dave", "erin")
			x.Forwards = x.Forwards[1:]
			return x
		}, false},
		{"another recipient", "erin", func(x wire.Introduced) wire.Introduced {
			x.Recipient = id("mallory")
			return forward(x, "mallory", "erin")
		}, false},
		{"signed for another nonce", "dave", func(x wire.Introduced) wire.Introduced {
			nonce := x.Nonce
			x.Nonce[0]++
			x = forward(x, "alice", "dave")
			x.Nonce = nonce
			return x
		}, false},
		{"signed for another host", "dave", func(x wire.Introduced) wire.Introduced {
			x.Host = id("mallory")
			return forward(x, "alice", "dave")
		}, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			x := wire.Introduced{Host: carol.ID(), Introducer: id("bob"), Recipient: id("alice"), Nonce: [16]byte{1, 15: byte(i)}}
			bob.asked++
			bob.send(rpc.Message{Kind: rpc.Provide, ID: bob.asked, Target: rpc.Target{ID: offered},
				Await: &rpc.Await{Recipient: rpc.VatID(x.Recipient), Nonce: x.Nonce}})
			before := carol.Exceeded()["refused Accepts"]
			log.take()
			if ok := peers[tt.by].accept(tt.change(x)); ok != tt.ok {
				t.Errorf("the Accept of %s succeeds: %v, want %v", tt.by, ok, tt.ok)
			}
			if refused := carol.Exceeded()["refused Accepts"] - before; (refused == 0) != tt.ok {
				t.Errorf("%d refusals were counted", refused)
			}
			said := log.take()
			if isLogged := strings.Contains(said, string(id(tt.by))) && strings.Contains(said, string(id("bob"))); isLogged == tt.ok {
				t.Errorf("the log says %q", said)
			}
			if !peers["alice"].accept(x) {
				t.Error("the Accept of alice fails then")
			}
		})
	}
}

// book is a directory.
type book map[transport.VatID][]string

func (b book) Addresses(id transport.VatID) []string { return b[id] }

// TestForwardOverTLS passes a capability of Carol's from Bob to Alice, and from Alice to Dave. Dave
// connects to Carol. Alice does not connect to Carol, because she never calls the capability.
//
// She would pick it up in the background if she kept it for a while, so the test needs a clock that stands still. Fake
// time does, because goroutines that wait for sockets keep it from advancing.
func TestForwardOverTLS(t *testing.T) { synctest.Test(t, forwardOverTLS) }

func forwardOverTLS(t *testing.T) {
	names := []string{"alice", "bob", "carol", "dave"}
	k, known := newKeys(t, names...), book{}
	vats, probes, locals := map[string]*vat.Vat{}, map[string]*probe{}, map[string]testapi.Probe{}
	for _, name := range names {
		n := k.listen(t, name, "127.0.0.1:0")
		known[n.LocalID()] = n.Addrs()
		p, offer := newProbe()
		v, err := vat.New(vat.Config{Network: n, Directory: known, Bootstrap: capnp.Client(offer.AddRef())})
		if err != nil {
			t.Fatal(err)
		}
		vats[name], probes[name], locals[name] = v, p, offer
		defer kernel.Of(v).Abort()
		defer offer.Release()
		defer p.keep(testapi.Probe{})
	}
	reach := func(at, name string) testapi.Probe {
		return testapi.Probe(vats[at].Bootstrap(t.Context(), k[name].ID()))
	}
	carol := reach("bob", "carol")
	if err := carol.Resolve(t.Context()); err != nil {
		t.Fatal(err)
	}
	probes["bob"].keep(carol)
	bob, dave := reach("alice", "bob"), reach("alice", "dave")
	defer bob.Release()
	defer dave.Release()
	kept, release := bob.Kept(t.Context(), nil)
	defer release()
	r, err := kept.Struct()
	if err != nil {
		t.Fatal(err)
	}
	if err := keep(t.Context(), dave, r.Probe()); err != nil {
		t.Fatal(err)
	}
	got := probes["dave"].kept()
	defer got.Release()
	if err := note(t.Context(), got, 1); err != nil || len(probes["carol"].noted()) != 1 {
		t.Errorf("Note() of what was forwarded = %v, %d notes came", err, len(probes["carol"].noted()))
	}
	for _, tt := range []struct {
		name string
		want bool
	}{{"alice", false}, {"dave", true}} {
		if got := strings.Contains(vats[tt.name].Tree().String(), "session/"+k["carol"].ID().Short()); got != tt.want {
			t.Errorf("%s has a session with carol: %v, want %v", tt.name, got, tt.want)
		}
	}
}
