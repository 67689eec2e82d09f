package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/vatwork/vatwork/examples/api/greeting"
	capnpgo "github.com/vatwork/vatwork/examples/hello/greeting"
	"github.com/vatwork/vatwork/internal/base/admitctx"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

// guests records who was greeted.
type guests struct {
	mu    sync.Mutex
	names []string
}

func (g *guests) Greet(_ context.Context, name string) (string, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.names = append(g.names, name)
	return "", nil
}

// TestHostRefuses lets Bob pass an object of Carol's to Alice over real connections, but Carol refuses Alice. Alice sends her calls before she
// learns that. They go through Bob, in their order, and each runs once. For the next handoff, she does not ask Carol again.
func TestHostRefuses(t *testing.T) {
	k := newKeys(t, "alice", "bob", "carol")
	sent, refused := make(chan struct{}), make(chan struct{}, 10)
	start := func(name string, admit func(context.Context, transport.VatID) error, cfg vat.Config) *vat.Vat {
		n, err := transport.ListenTLS("127.0.0.1:0", k[name], transport.Config{Name: name, Admit: admit})
		if err != nil {
			t.Fatal(err)
		}
		cfg.Network = n
		v, err := vat.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { kernel.Of(v).Abort() })
		return v
	}
	var all guests
	carol := start("carol", func(ctx context.Context, peer transport.VatID) error {
		if peer == k["alice"].ID() {
			if admitctx.AsGuest(ctx) != nil { // Otherwise Carol asks whether she may dial, to answer a forwarded call.
				<-sent
				refused <- struct{}{}
			}
			return errors.New("not on the list")
		}
		return nil
	}, vat.Config{Offer: greeting.NewGreeter(&all)})
	var offered greeting.Greeter
	bob := start("bob", nil, vat.Config{OfferFor: func(transport.VatID) ref.Object { return offered }})
	offered = vat.Bootstrap[greeting.Greeter](t.Context(), bob, carol.ID(), carol.Addrs()...)
	if err := offered.Resolve(t.Context()); err != nil {
		t.Fatal(err)
	}
	alice := start("alice", nil, vat.Config{})
	var want []string
	for round := range 2 {
		greeter := capnpgo.Greeter(alice.Bootstrap(t.Context(), bob.ID(), bob.Addrs()...))
		var answers []capnpgo.Greeter_greet_Results_Future
		for i := range 10 {
			name := fmt.Sprint(round, i)
			answer, release := greeter.Greet(t.Context(), func(p capnpgo.Greeter_greet_Params) error { return p.SetName(name) })
			defer release()
			want, answers = append(want, name), append(answers, answer)
			if i == 0 {
				<-answer.Done() // It went to Bob. By now he has told Alice where the object is.
			}
		}
		if round == 0 {
			close(sent)
		}
		for i, answer := range answers {
			if _, err := answer.Struct(); err != nil {
				t.Errorf("call %d of round %d = %v", i, round, err)
			}
		}
		greeter.Release()
	}
	if !slices.Equal(all.names, want) {
		t.Errorf("Carol has got the calls %v, want %v", all.names, want)
	}
	if n := len(refused); n != 1 {
		t.Errorf("Carol has refused Alice %d times, want once", n)
	}
	if h := alice.Handoffs(); h.Accepted > 0 || h.Broken > 0 {
		t.Errorf("Handoffs() = %+v, want none but by the introducer", h)
	}
}
