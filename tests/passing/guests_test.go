package passing

import (
	"context"
	"net"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3"
	"github.com/coder/websocket"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/tests/passing/newer"
	"github.com/vatwork/vatwork/tests/passing/older"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
	"github.com/vatwork/vatwork/web"
)

const ofGuest = "a guest or a page has sent them"

// eachGuest runs f for each way in which a guest can reach the office.
func eachGuest(t *testing.T, f func(t *testing.T, w *world, guest newer.Office, route string)) {
	for name, set := range settings {
		t.Run(name, func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				w := newWorld(t, sim.Cluster, set)
				f(t, w, guest(t, w.old, "direct"), "direct")
				f(t, w, guest(t, w.gateway, "forwarded"), "forwarded")
			})
		})
	}
}

// TestGuestsGetKnownFields has an older node send a member's letter to guests, in results and callbacks.
func TestGuestsGetKnownFields(t *testing.T) {
	eachGuest(t, func(t *testing.T, w *world, o newer.Office, route string) {
		check(w.member.Put(t.Context(), full))
		got, err := o.Get(t.Context())
		wantLetter(t, route, got, err, known)
		wantSent(t, o, known)

		got, err = guest(t, w.gateway, "router").Get(t.Context())
		wantLetter(t, "a tail call", got, err, known)

		check(w.member.Put(t.Context(), short))
		wantSent(t, o, newer.Letter{Stamp: newer.Stamp{Cents: 1}})

		check(w.member.Put(t.Context(), newer.Letter{Text: "a", Sender: newer.NewBox(new(box))}))
		got, err = o.Get(t.Context())
		wantLetter(t, "a newer reference", got, err, newer.Letter{Text: "a"})
	})
}

// TestFieldsOfGuests has guests send newer fields in every way. The older node serves them, but can't pass the fields on.
func TestFieldsOfGuests(t *testing.T) {
	eachGuest(t, func(t *testing.T, w *world, o newer.Office, route string) {
		ctx := t.Context()
		_, err := o.Pass(ctx, full)
		wantError(t, err, ofGuest)
		got, err := o.Pass(ctx, newer.Letter{Text: "drop", Stamp: stamp})
		wantLetter(t, "dropped", got, err, newer.Letter{Text: "drop", Stamp: newer.Stamp{Cents: 1}})

		for how, put := range map[string]func() error{
			"call":    func() error { return o.Put(ctx, full) },
			"message": func() error { return o.Put(vat.OneWay(ctx), short) },
			"stream":  func() error { return o.Store(ctx, short) },
			"results": func() error { return o.Fetch(ctx, newer.NewBox(new(box))) },
		} {
			for range burst {
				check(put())
			}
			got, err := o.Get(ctx) // One guest doesn't spoil the letter for guests.
			if err != nil || got.Stamp.Year != 0 {
				t.Errorf("%s %s: got %+v, %v", route, how, got, err)
			}
			_, err = w.member.Get(ctx)
			wantError(t, err, ofGuest)
		}
		check(o.Put(ctx, full))
		b := new(box)
		for how := range ways {
			wantError(t, w.member.Send(ctx, newer.NewBox(b), how), ofGuest)
		}
		if len(b.letters) > 0 {
			t.Errorf("a member has got %+v", b.letters)
		}
		if route == "direct" { // Otherwise the node may not know where its calls lead.
			wantSent(t, o, known)
		}
	})
}

// A wrapper returns an Any that it has made, and reads the one that it gets.
type wrapper struct {
	older.OfficeServer
	stamp older.Stamp
}

func (w wrapper) Get(context.Context) (older.Letter, error) {
	a, err := ref.NewAny(w.stamp)
	return older.Letter{Any: a}, err
}

func (wrapper) Pass(_ context.Context, x older.Letter) (older.Letter, error) {
	stamp, err := ref.As[older.Stamp](x.Any)
	if err == nil {
		_, err = ref.Marshal(&stamp)
	}
	return older.Letter{}, err
}

// TestAnyOfGuests applies both rules to a struct in an AnyPointer.
func TestAnyOfGuests(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		old, x := sim.Start("old"), older.NewOffice(wrapper{stamp: must(as[older.Stamp](&stamp))})
		publishForAll(old, "wrapper", x)
		check(vatwork.Publish(t.Context(), old, "office", x))
		outsider, member := guest(t, old, "wrapper"), vatwork.Find[newer.Office](sim.Start("new"), "office")
		for o, want := range map[newer.Office]newer.Stamp{outsider: {Cents: 1}, member: stamp} {
			if got := must(ref.As[newer.Stamp](must(o.Get(t.Context())).Any)); !reflect.DeepEqual(got, want) {
				t.Errorf("got %+v, want %+v", got, want)
			}
		}
		_, err := outsider.Pass(t.Context(), newer.Letter{Any: must(ref.NewAny(stamp))})
		wantError(t, err, ofGuest)
	})
}

// TestTwoPartyPeers treats the peers of a listener as guests, unless it is trusted.
func TestTwoPartyPeers(t *testing.T) {
	w := newWorld(t, nodetest.New(t))
	check(w.member.Put(t.Context(), full))
	for isTrusted, want := range map[bool]newer.Letter{false: known, true: full} {
		l := must(net.Listen("tcp", "127.0.0.1:0"))
		go w.gateway.Vat().ServeTwoPartyWith(l, vat.TwoPartyOptions{
			Trusted: isTrusted, BootstrapFor: func(transport.VatID) capnp.Client { return vat.ToClient(w.gateway.Vat(), w.member) },
		})
		v := must(vat.New(vat.Config{}))
		defer kernel.Of(v).Abort()
		o := vat.FromClient[newer.Office](v, must(v.DialTwoParty(t.Context(), "tcp", l.Addr().String())))
		got, err := o.Get(t.Context())
		wantLetter(t, "results", got, err, want)
		if _, err := o.Pass(t.Context(), full); (err == nil) != isTrusted {
			t.Errorf("trusted: %t, passing on: %v", isTrusted, err)
		}
	}
}

// TestPages serves the office to pages with the newer schema, so only the office's marks can hide the fields.
func TestPages(t *testing.T) {
	for _, name := range []string{"default", "interceptors"} {
		w := newWorld(t, nodetest.New(t), settings[name])
		for _, node := range []*vatwork.Node{w.gateway, w.old} {
			objects := web.NewHandler(node, web.Options{})
			check(web.Publish(objects, "office", vatwork.Find[newer.Office](node, "office"), newer.RegisterSchema))
			server := httptest.NewServer(objects)
			defer server.Close()
			c, _, err := websocket.Dial(t.Context(), server.URL+"/office", nil)
			check(err)
			defer c.CloseNow()
			t.Run(name, func(t *testing.T) { usePage(t, w, c) })
		}
	}
}

func usePage(t *testing.T, w *world, c *websocket.Conn) {
	exchange := func(want string, messages ...string) {
		t.Helper()
		for _, m := range messages {
			check(c.Write(t.Context(), websocket.MessageText, []byte(m)))
		}
		got := `["release"`
		for strings.HasPrefix(got, `["release"`) {
			_, text, err := c.Read(t.Context())
			check(err)
			got = string(text)
		}
		if !strings.Contains(got, want) || strings.Contains(got, "secret") || strings.Contains(got, "1999") {
			t.Errorf("got %s, want %s in it, and no newer fields", got, want)
		}
	}
	check(w.member.Put(t.Context(), full))
	exchange(`"isUrgent":true`, `["push",["pipeline",0,["get"],[]]]`, `["pull",1]`)
	exchange(`"isUrgent":true`, `["push",["pipeline",0,["send"],[["export",-1],"call"]]]`, `["pull",2]`)
	exchange(`["resolve",2,`, `["resolve",1,null]`)

	exchange(ofGuest, `["push",["pipeline",0,["pass"],[{"isSealed":true}]]]`, `["pull",3]`)
	exchange(`"take"`, `["push",["pipeline",0,["fetch"],[["export",-2]]]]`, `["pull",4]`)
	exchange(`["resolve",4,`, `["resolve",2,{"text":"of a page","isSealed":true}]`)
	exchange(`"of a page"`, `["push",["pipeline",0,["get"],[]]]`, `["pull",5]`)
	_, err := w.member.Get(t.Context())
	wantError(t, err, ofGuest)
}
