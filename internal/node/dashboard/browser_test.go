package dashboard

import (
	"context"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/schemas"
	"github.com/chromedp/chromedp"

	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/examples/threeparty"
	"github.com/vatwork/vatwork/examples/threeparty/partyapi"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/core/capability/capnpbugs"
	"github.com/vatwork/vatwork/internal/node/dashboard/insightapi"
	"github.com/vatwork/vatwork/internal/testutil/browser"
	_ "github.com/vatwork/vatwork/internal/testutil/lightactors"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
	"github.com/vatwork/vatwork/vat/trace"
)

// A town is a cluster with all members alive.
type town []string

func (t town) Members() (all []cluster.Member) {
	for _, name := range t {
		all = append(all, cluster.Member{ID: idOf(name), Name: name, State: cluster.Alive, Addresses: []string{"mem!" + name}, Since: time.Now()})
	}
	return all
}

func (t town) NameOf(id transport.VatID) string { return strings.TrimPrefix(string(id), "plain:") }

func (t town) Lookup(name string) (transport.VatID, bool) {
	return idOf(name), slices.Contains(t, name)
}

func idOf(name string) transport.VatID { return transport.VatID("plain:" + name) }

// A scene has the three vats of package threeparty, each with a page.
type scene struct {
	memory *transport.Memory
	vats   map[string]*vat.Vat
	pages  map[string]*Page
	urls   map[string]string
}

func newScene(t *testing.T, bootstraps map[string]capnp.Client) *scene {
	t.Helper()
	s := &scene{memory: transport.NewMemory(), vats: map[string]*vat.Vat{}, pages: map[string]*Page{}, urls: map[string]string{}}
	members := town{"alice", "bob", "carol"}
	for _, name := range members {
		network, err := s.memory.Vat(name, transport.Config{Name: name})
		if err != nil {
			t.Fatal(err)
		}
		p := New(Config{
			Name: name, ID: idOf(name), Started: time.Now(), Logger: slog.Default(), Schemas: []func(*schemas.Registry){partyapi.RegisterSchema},
			IsOwn: func(capnp.Method) bool { return false },
			Ping:  func(context.Context, cluster.Member) (time.Duration, error) { return 240 * time.Microsecond, nil },
			Saved: func() storeapi.Admin { return storeapi.Admin{} }, IsServed: true, Token: testToken,
		})
		p.reach = func(_ context.Context, id transport.VatID) insightapi.Insight { return s.insight(idOf(name), id) }
		v, err := vat.New(vat.Config{
			Network: network, Directory: s.memory, Bootstrap: bootstraps[name], EarlyReturn: threeparty.EarlyReturns(), OnHandoff: p.Handoff,
			Limits: vat.Limits{Handoff: time.Hour}, // A browser can take long while a link is held.
		})
		if err != nil {
			t.Fatal(err)
		}
		p.Start(v, members)
		web := httptest.NewServer(signedIn(p))
		s.vats[name], s.pages[name], s.urls[name] = v, p, web.URL
		t.Cleanup(func() {
			web.CloseClientConnections()
			web.Close()
			p.Close()
			if err := kernel.Of(v).Abort(); err != nil {
				t.Error(err)
			}
		})
	}
	return s
}

// insight connects the pages directly. In a cluster, Insight is part of the bootstrap capability of a node.
func (s *scene) insight(from, to transport.VatID) insightapi.Insight {
	p := s.pages[strings.TrimPrefix(string(to), "plain:")]
	return insightapi.Insight{Ref: ref.New(p.Insight(from), nil)}
}

// TestHandoffInBrowser shows the handoff of the README on the recipient's page, with the messages of all three vats: before, while
// the link from the introducer to the host is held, and after.
func TestHandoffInBrowser(t *testing.T) {
	longtests.Extra(t)
	capnpbugs.SkipIfOff(t)
	w := browser.Open(t)
	barArrived := make(chan struct{})
	bob, bobAPI := threeparty.NewBob(func(context.Context, string) { <-barArrived }) // He answers foo when bar is there, as in the demo.
	s := newScene(t, map[string]capnp.Client{"bob": capnp.Client(bobAPI), "carol": capnp.Client(threeparty.NewCarol(nil))})
	defer w.Close()
	if err := bob.Start(t.Context(), s.vats["bob"], idOf("carol")); err != nil {
		t.Fatal(err)
	}
	defer bob.Release()
	w.Do(chromedp.Navigate(s.urls["alice"] + "/handoffs"))
	w.WaitFor("None yet")
	w.Shoot("before")
	for _, name := range []string{"bob", "carol"} {
		s.pages[name].viewers.look(viewer{"handoffs", true}) // The page of alice asks them, too, but maybe later.
	}
	bars, promises := s.messages("bob", isBar), s.messages("alice", isPromise)

	var alice threeparty.Alice
	defer alice.Release()
	if err := alice.Ask(t.Context(), s.vats["alice"], idOf("bob"), "first"); err != nil {
		t.Fatal(err)
	}
	<-bars
	close(barArrived)
	<-promises // of foo
	<-promises // of bar
	link := s.memory.Link(idOf("bob"), idOf("carol"))
	link.Hold()
	defer link.Free()
	bob.Resolve()
	w.WaitFor("bob hands carol's object to alice", "under way", "alice accepts the object from carol", "sends the disembargo",
		"bob tells carol to provide the object to alice")
	used := make(chan error, 1)
	go func() {
		_, err := alice.Use(t.Context(), "water", "second")
		used <- err
	}()
	w.WaitFor("alice calls creek at carol directly", "bob tells carol to provide the object to alice in transit")
	w.Shoot("during")

	link.Free()
	if err := <-used; err != nil {
		t.Fatal(err)
	}
	w.WaitFor("carol hands the object over", "carol confirms that alice has claimed the object",
		"bob forwards the call of bar to carol", "carol keeps the result for alice", "bob passes the disembargo on")
	w.Shoot("after")
	w.Do(chromedp.Navigate(s.urls["alice"] + "/references"))
	w.WaitFor("Who holds what", "carol: ", "handed off by bob")
	w.Shoot("references")
	w.Do(chromedp.Navigate(s.urls["alice"]))
	w.WaitFor("3 members", "Sessions between members", "bob\tcarol\t240 µs")
	w.Shoot("cluster")
	w.Do(chromedp.Navigate(s.urls["carol"] + "/vat"))
	w.WaitFor("Sessions and their actors")
	w.Shoot("vat")
}

// messages returns a channel that gets those messages of a vat, sent or received from now on, for which is returns true.
func (s *scene) messages(name string, is func(trace.Line) bool) <-chan trace.Line {
	found, registry := make(chan trace.Line, 100), new(schemas.Registry)
	partyapi.RegisterSchema(registry)
	decoder := trace.NewDecoder(nil, registry)
	s.vats[name].Observe(vat.Observer{Tap: func(e vat.TapEvent) {
		if seen, err := decoder.Event(name, e); err == nil && is(seen.Line) {
			found <- seen.Line
		}
	}})
	return found
}

func isBar(l trace.Line) bool { return l.Msg == "call" && l.Method == "bar" }
func isPromise(l trace.Line) bool {
	return l.Msg == "return" && len(l.Caps) == 1 && l.Caps[0].Which == "senderPromise"
}

// A neighbour is a member of a large cluster. It has sessions with the members that follow it.
type neighbour struct {
	index int
	town  town
}

func (n neighbour) Sessions(context.Context) (sessions []insightapi.Session, failed []string, err error) {
	for i := range 5 {
		peer := n.town[(n.index+1+i*i)%len(n.town)]
		sessions = append(sessions, insightapi.Session{
			Peer: string(idOf(peer)), IsOpen: true, RoundTrip: uint64(n.index+i+1) * 10_000, Sent: float32(n.index * i * i),
		})
	}
	if n.index == 7 {
		failed = []string{string(idOf(n.town[8])), string(idOf(n.town[9]))}
	}
	return sessions, failed, nil
}

func (neighbour) Handoffs(context.Context, uint64) (records []string, version uint64, now int64, open []string, err error) {
	return nil, 0, 0, nil, nil
}

func (neighbour) References(context.Context) (references []insightapi.Reference, hasMore bool, err error) {
	return nil, false, nil
}

func (neighbour) Objects(context.Context) (insightapi.ObjectStatus, error) {
	return insightapi.ObjectStatus{}, nil
}

// TestLargeClusterInBrowser shows a cluster of 100 members, of which two have lost a third one.
func TestLargeClusterInBrowser(t *testing.T) {
	longtests.Slow(t)
	longtests.Extra(t)
	w := browser.Open(t)
	members := town{"alice"}
	for i := range 99 {
		members = append(members, fmt.Sprintf("node-%02d", i+1))
	}
	memory := transport.NewMemory()
	network, err := memory.Vat("alice", transport.Config{Name: "alice"})
	if err != nil {
		t.Fatal(err)
	}
	p := New(Config{
		Name: "alice", ID: idOf("alice"), Started: time.Now(), Logger: slog.Default(), IsServed: true, Token: testToken,
		Ping: func(context.Context, cluster.Member) (time.Duration, error) { return 240 * time.Microsecond, nil },
	})
	p.reach = func(_ context.Context, id transport.VatID) insightapi.Insight {
		return insightapi.NewInsight(neighbour{slices.Index(members, members.NameOf(id)), members})
	}
	v, err := vat.New(vat.Config{Network: network})
	if err != nil {
		t.Fatal(err)
	}
	defer kernel.Of(v).Abort()
	p.Start(v, members)
	defer p.Close()
	web := httptest.NewServer(signedIn(p))
	defer web.Close()
	defer web.CloseClientConnections()
	defer w.Close()
	w.Do(chromedp.Navigate(web.URL))
	w.WaitFor("100 members", "node-07 can't reach node-08 and node-09", "and 70 more", "Sessions among the other 67 are not shown")
	w.Shoot("many")
	w.Do(chromedp.Navigate(web.URL + "/?find=node-42"))
	w.WaitFor("node-42\tnode-43") // because node-42 is asked now
}

func (neighbour) Object(context.Context, string, []byte) (insightapi.ObjectState, error) {
	return insightapi.ObjectState{}, nil
}
