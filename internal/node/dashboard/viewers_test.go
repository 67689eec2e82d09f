package dashboard

import (
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/examples/threeparty"
	"github.com/vatwork/vatwork/examples/threeparty/partyapi"
	"github.com/vatwork/vatwork/internal/core/capability/capnpbugs"
	"github.com/vatwork/vatwork/vat"
)

// TestReports asks about handoffs as a member. The vat then reports all messages unless it is busy, but no calls. It reports
// calls only for a window of the node itself.
func TestReports(t *testing.T) {
	p := newScene(t, map[string]capnp.Client{}).pages["alice"]
	now := func() reports {
		p.viewers.mu.Lock()
		defer p.viewers.mu.Unlock()
		return p.viewers.reports
	}
	for _, tt := range []struct {
		name string
		do   func()
		want reports
	}{
		{"nobody", func() {}, reports{}},
		{"sessions", func() { p.viewers.look(viewer{"cluster", true}) }, reports{}},
		{"handoffs", func() { p.viewers.look(viewer{"handoffs", true}) }, reports{messages: true}},
		{"a window", func() { p.viewers.look(viewer{"vat", false}) }, reports{calls: true, messages: true}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if tt.do(); now() != tt.want {
				t.Errorf("the vat reports %+v, want %+v", now(), tt.want)
			}
		})
	}
	p.viewers.mu.Lock() // so that the sampler does not measure the load in between
	defer p.viewers.mu.Unlock()
	p.viewers.load = maxTapped
	if p.viewers.updateLocked(); p.viewers.reports != (reports{calls: true}) {
		t.Errorf("with much to do the vat reports %+v, want calls alone", p.viewers.reports)
	}
}

// TestProgramObserves observes a vat as a program does, and then asks the page about handoffs as a member.
func TestProgramObserves(t *testing.T) {
	capnpbugs.SkipIfOff(t)
	s := newScene(t, map[string]capnp.Client{"carol": capnp.Client(threeparty.NewCarol(nil))})
	called := make(chan vat.CallEvent, 1)
	s.vats["carol"].Observe(vat.Observer{Called: func(e vat.CallEvent) { called <- e }})
	s.pages["carol"].viewers.look(viewer{"handoffs", true})
	api := partyapi.CarolAPI(s.vats["bob"].Bootstrap(t.Context(), idOf("carol")))
	defer api.Release()
	answer, release := api.CapBla(t.Context(), nil)
	defer release()
	if _, err := answer.Struct(); err != nil {
		t.Fatal(err)
	}
	if e := <-called; e.Method.MethodName != "capBla" {
		t.Errorf("the program observes %+v, want the call of capBla", e)
	}
}
