package dashboard

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/examples/threeparty"
	"github.com/vatwork/vatwork/internal/core/builtin"
	"github.com/vatwork/vatwork/internal/node/dashboard/handoffs"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/trace"
)

// TestThreeParties shows the handoff of the README on the recipient's page, with the messages of all three vats in causal
// order. While the link from the introducer to the host is held, the page says which messages are on their way.
func TestThreeParties(t *testing.T) {
	// Block both methods to make the message sequence deterministic: foo until Alice has sent bar, and bar until Alice has
	// a promise for its result.
	pipelined, handedOver := make(chan struct{}), make(chan struct{})
	bob, bobAPI := threeparty.NewBob(func(context.Context, string) { <-pipelined })
	carol := threeparty.NewCarol(func(context.Context, string) { <-handedOver })
	s := newScene(t, map[string]capnp.Client{"bob": capnp.Client(bobAPI), "carol": capnp.Client(carol)})
	if err := bob.Start(t.Context(), s.vats["bob"], idOf("carol")); err != nil {
		t.Fatal(err)
	}
	defer bob.Release()
	p := s.pages["alice"]
	p.viewers.look(viewer{view: "handoffs"})
	for _, name := range []string{"bob", "carol"} {
		s.pages[name].viewers.look(viewer{"handoffs", true}) // The page of alice asks them, too, but maybe later.
	}
	promises, accepts := s.messages("alice", isPromise), s.messages("alice", func(l trace.Line) bool { return l.Msg == "accept" })
	bars := s.messages("alice", isBar)
	var alice threeparty.Alice
	defer alice.Release()
	if err := alice.Ask(t.Context(), s.vats["alice"], idOf("bob"), "first"); err != nil {
		t.Fatal(err)
	}
	<-bars
	close(pipelined)
	<-promises // of foo
	<-promises // of bar
	link := s.memory.Link(idOf("bob"), idOf("carol"))
	link.Hold()
	bob.Resolve()
	<-accepts
	<-accepts
	used := make(chan error, 1)
	go func() {
		_, err := alice.Use(t.Context(), "water", "second")
		used <- err
	}()
	<-bars
	p.waitForHandoff(t, "alice calls foo", func(s *handoffs.Diagram) bool {
		links := map[string]bool{} // Messages on other links can be on their way until the page has asked all members again.
		for _, x := range s.Steps {
			if x.IsOnWay {
				links[x.From+" to "+x.To] = true
			}
		}
		return len(links) == 1 && links["bob to carol"]
	})
	link.Free()
	<-promises // of the Accept of bar's result
	close(handedOver)
	if err := <-used; err != nil {
		t.Fatal(err)
	}
	// If the Accept has waited for a second, Alice has also checked the vine with a marker.
	isMarker := func(x handoffs.Step) bool {
		return kindOf(x.Line) == builtin.Marker || kindOf(x.Question) == builtin.Marker
	}
	isDone := func(d *handoffs.Diagram) bool {
		return d.Handoffs[0].Outcome == handoffs.Done && len(slices.DeleteFunc(slices.Clone(d.Steps), isMarker)) == 23
	}
	told := p.waitForHandoff(t, "alice calls foo", isDone)
	var words []string
	for _, x := range told.Steps {
		words = append(words, stepWords(x))
	}
	// Carol's messages to Bob and to Alice use different connections and can interleave, so each pattern checks only one of them.
	const provide = "alice calls foo\n.*bob returns a promise\n.*bob tells carol to provide the object to alice\n.*"
	const forward = "alice calls bar, pipelined on foo\n.*bob returns a promise\n.*bob forwards the call of bar to carol. The result is for alice\n.*"
	const handOver = "carol hands the object over. alice now calls carol directly\n.*"
	for _, order := range []string{
		provide + "carol confirms that alice has claimed the object",
		provide + handOver + "carol answers bar",
		forward + "carol keeps the result for alice",
		forward + handOver + "carol resolves the promise\n.*carol answers creek",
	} {
		if !regexp.MustCompile("(?s)" + order).MatchString(strings.Join(words, "\n")) {
			t.Errorf("the steps are %q, want them to match %q", words, order)
		}
	}
	if all := p.handoffs.All(); len(all) != 1 || len(told.Handoffs) != 1 || len(told.Silent) > 0 {
		t.Errorf("%d diagrams with %d headings, want one with one; silent are %q", len(all), len(told.Handoffs), told.Silent)
	}
}

// TestStoppedAcceptIsNotDone stops an Accept that waits at the host, which answers it with a broken reference.
func TestStoppedAcceptIsNotDone(t *testing.T) {
	bob, bobAPI := threeparty.NewBob(nil)
	s := newScene(t, map[string]capnp.Client{"bob": capnp.Client(bobAPI), "carol": capnp.Client(threeparty.NewCarol(nil))})
	if err := bob.Start(t.Context(), s.vats["bob"], idOf("carol")); err != nil {
		t.Fatal(err)
	}
	defer bob.Release()
	carol, promises, parked := s.vats["carol"], s.messages("alice", isPromise), make(chan string, 10)
	carol.Observe(vat.Observer{Entry: func(e vat.EntryEvent) {
		if e.Message == "Accept" {
			parked <- e.ID
		}
	}})
	var alice threeparty.Alice
	defer alice.Release()
	if err := alice.Ask(t.Context(), s.vats["alice"], idOf("bob"), "first"); err != nil {
		t.Fatal(err)
	}
	<-promises // of foo
	<-promises // of bar
	link := s.memory.Link(idOf("bob"), idOf("carol"))
	link.Hold()
	defer link.Free()
	bob.Resolve()
	accept := <-parked
	carol.Tree() // gives the entry a PID
	if err := carol.StopActor(t.Context(), accept); err != nil {
		t.Fatal(err)
	}
	all := s.pages["carol"].handoffs.All()
	if len(all) == 0 || slices.ContainsFunc(all, func(d *handoffs.Diagram) bool { return d.Handoffs[0].Outcome == handoffs.Done }) {
		t.Errorf("the host has %d handoffs, want at least one, and none that is done", len(all))
	}
}

// waitForHandoff waits until is returns true for the diagram whose first step has the given words.
func (p *Page) waitForHandoff(t *testing.T, first string, is func(*handoffs.Diagram) bool) *handoffs.Diagram {
	t.Helper()
	for {
		changed := p.viewers.look(viewer{view: "handoffs"}).next()
		all := p.handoffs.All()
		for _, s := range all {
			if len(s.Steps) > 0 && stepWords(s.Steps[0]) == first && is(s) {
				return s
			}
		}
		select {
		case <-changed:
		case <-t.Context().Done():
			t.Fatalf("there is no such handoff")
		}
	}
}
