package dashboard

import (
	"context"
	"encoding/hex"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"
	"github.com/chromedp/chromedp"

	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/node/dashboard/handoffs"
	"github.com/vatwork/vatwork/internal/node/dashboard/insightapi"
	"github.com/vatwork/vatwork/internal/testutil/browser"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/trace"
)

// The tests in this file show what an operator sees when nodes are busy, hang, fail or restart.

func openWindow(t *testing.T, expected ...string) *browser.Window {
	longtests.Slow(t)
	longtests.Extra(t)
	return browser.Open(t, expected...)
}

// wantNoText fails the test if the page shows a text.
func wantNoText(w *browser.Window, text string) {
	w.Helper()
	shown, err := chromedp.Run(w.Context, chromedp.Evaluate[string]("document.body.innerText"))
	if err != nil || strings.Contains(shown, text) {
		w.Errorf("the page shows %q: %v\n%s", text, err, shown)
	}
}

// A front serves whichever page is running at its address.
type front struct {
	t       *testing.T
	url     string
	page    atomic.Pointer[Page]
	running sync.RWMutex // is locked while the process is stopped
}

func newFront(t *testing.T) *front {
	f := &front{t: t}
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f.page.Load().ServeHTTP(stoppableWriter{w, f}, r)
	}))
	f.url = web.URL
	t.Cleanup(func() {
		web.CloseClientConnections()
		web.Close()
	})
	return f
}

type stoppableWriter struct {
	http.ResponseWriter
	front *front
}

func (w stoppableWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w stoppableWriter) Write(b []byte) (int, error) {
	w.front.running.RLock()
	defer w.front.running.RUnlock()
	_ = http.NewResponseController(w).SetWriteDeadline(time.Time{}) // The connection has to outlast the stop.
	return w.ResponseWriter.Write(b)
}

// start starts the node carol, and stops its earlier run.
func (f *front) start(token string, started time.Time, members Cluster) {
	network, err := transport.NewMemory().Vat("carol", transport.Config{})
	fixture.Check(f.t, err)
	v, err := vat.New(vat.Config{Network: network})
	fixture.Check(f.t, err)
	p := New(Config{
		Name: "carol", ID: idOf("carol"), Started: started, Logger: slog.Default(), IsServed: true, Token: token,
		IsOwn: func(capnp.Method) bool { return false }, Saved: func() storeapi.Admin { return storeapi.Admin{} },
	})
	p.Start(v, members)
	if earlier := f.page.Swap(p); earlier != nil {
		earlier.Close()
	}
	f.t.Cleanup(func() {
		p.Close()
		fixture.Check(f.t, kernel.Of(v).Abort())
	})
}

// The connection of a stopped process stays open. This view doesn't change, so only heartbeats show that the node is back.
func TestStoppedNodeInBrowser(t *testing.T) {
	w, f := openWindow(t, browser.SignInMessages...), newFront(t)
	defer w.Close()
	f.start(testToken, time.Now(), town{"carol"})
	w.SignIn(f.url, testToken, "/references")
	w.WaitUntil(`(document.addEventListener("htmx:sse:after:message", () => window.isLive = true), window.isLive)`)
	func() {
		f.running.Lock()
		defer f.running.Unlock()
		w.WaitFor("The node is not responding")
		w.Shoot("stopped")
	}()
	w.WaitUntil(`!document.body.innerText.includes("not responding")`)
}

// A page follows its node's restart, and signing in leads back to it.
func TestRestartInBrowser(t *testing.T) {
	w, f := openWindow(t, append([]string{"403"}, browser.SignInMessages...)...), newFront(t)
	defer w.Close()
	day := func(n int) time.Time { return time.Date(2027, time.March, n, 0, 0, 0, 0, time.UTC) }
	const address = "/references?find=a%26b"
	signIn := func(token string) { w.Do(chromedp.SendKeys("input[name=token]", token+"\r")) }
	f.start("first", day(1), town{"carol"})
	w.Do(chromedp.Navigate(f.url + address))
	signIn("wrong")
	w.WaitFor("Wrong token")
	signIn("first")
	w.WaitFor("up since 1 Mar", "No references match “a&b”")

	f.start("first", day(2), town{"carol"})
	w.WaitFor("up since 2 Mar")

	f.start("second", day(3), town{"carol"})
	w.WaitFor("Dashboard token")
	w.Shoot("sign-in")
	signIn("second")
	w.WaitFor("up since 3 Mar", "No references match “a&b”")
}

// A troubledTown has members in given states, and otherwise alive ones.
type troubledTown struct {
	town
	states map[string]cluster.State
}

func (t troubledTown) Members() []cluster.Member {
	all := t.town.Members()
	for i, m := range all {
		if state, ok := t.states[m.Name]; ok {
			all[i].State = state
		}
	}
	return all
}

// The last node names the members that have failed. It suspects its own network only if it has lost several at once.
func TestLastMemberInBrowser(t *testing.T) {
	w, f := openWindow(t, browser.SignInMessages...), newFront(t)
	defer w.Close()
	members := town{"alice", "bob", "carol"}
	f.start(testToken, time.Now(), troubledTown{members, map[string]cluster.State{"alice": cluster.Failed, "bob": cluster.Left}})
	w.SignIn(f.url, testToken, "/")
	w.WaitFor("alice has failed")
	wantNoText(w, "cut off")
	w.Shoot("failed")

	f.start(testToken, time.Now(), troubledTown{members, map[string]cluster.State{"alice": cluster.Failed, "bob": cluster.Failed}})
	w.WaitFor("may be cut off from the network", "alice and bob were lost")
}

// A busy recipient evicts a handoff before it can tell its end.
func TestEvictedHandoffInBrowser(t *testing.T) {
	w, s := openWindow(t), newScene(t, nil)
	defer w.Close()
	w.Do(chromedp.Navigate(s.urls["carol"] + "/handoffs"))
	alice := s.pages["alice"].handoffs
	alice.Add(trace.Event{Out: true, At: time.Now(), Line: trace.Line{
		Msg: "accept", ID: id(0), From: "plain:alice", To: "plain:carol", Introducer: "plain:bob", Nonce: nonce,
	}})
	w.WaitFor("Slow and failed handoffs", "under way")

	e := vat.HandoffEvent{Introducer: idOf("bob"), Host: idOf("carol"), Began: time.Now(), At: time.Now()}
	for i := range handoffs.MaxOwn {
		e.Nonce[1] = byte(i)
		alice.End(e)
	}
	w.WaitFor("alice done")
	e.Nonce[0], e.Host, e.Began, e.At = 1, idOf("dave"), time.Now(), time.Now() // This one is told in a later answer.
	alice.End(e)
	w.WaitFor("dave's object")
	wantNoText(w, "under way")
	wantNoText(w, "Slow and failed")
}

// A lender tells that each other member holds one of its objects.
type lender struct{ socialite }

func (l lender) References(context.Context) (all []insightapi.Reference, hasMore bool, err error) {
	for _, name := range l.town {
		all = append(all, insightapi.Reference{Holder: string(idOf(name)), Introducer: string(l.self), Object: name, Times: 1})
	}
	return all, false, nil
}

// Every view fits a phone if the names are as long as they can be.
func TestLongNamesInBrowser(t *testing.T) {
	w := openWindow(t)
	members := town{strings.Repeat("W", 64), strings.Repeat("b", 64), strings.Repeat("c", 64)}
	p, url, end := crowded(t, members)
	defer end()
	defer w.Close()
	e := vat.HandoffEvent{Introducer: idOf(members[1]), Host: idOf(members[2]), Began: time.Now(), At: time.Now(), Err: errors.New(members[2])}
	p.handoffs.Add(trace.Event{Out: true, At: e.At, Line: trace.Line{
		Msg: "accept", ID: id(0), From: string(p.cfg.ID), To: string(e.Host), Introducer: string(e.Introducer), Nonce: hex.EncodeToString(e.Nonce[:]),
	}})
	p.handoffs.End(e)
	w.Do(chromedp.EmulateViewport(390, 800))
	for path, text := range map[string]string{
		"": "123 ms", "vat": "a label", "actors": "room", "objects": "durable objects", "references": "handed off by", "handoffs": "accepts the object",
	} {
		w.Do(chromedp.Navigate(url + "/" + path))
		w.WaitFor(text)
		w.Picture("long-" + path)
		width, err := chromedp.Run(w.Context, chromedp.Evaluate[int]("document.documentElement.scrollWidth"))
		if err != nil || width > 390 {
			t.Errorf("/%s is %d pixels wide: %v", path, width, err)
		}
	}
}

// A healthy actor has zeros, and searches ignore case.
func TestZerosAndSearchInBrowser(t *testing.T) {
	w := openWindow(t)
	_, url, end := crowded(t, town{"carol", "alice", "bob"})
	defer end()
	defer w.Close()
	w.Do(chromedp.Navigate(url + "/actors"))
	w.WaitFor("0 in mailbox", "0 restarts")
	w.Shoot("zeros")
	w.Do(chromedp.Navigate(url + "/vat?find=A+LABEL"))
	w.WaitFor("1 with “A LABEL”", "Revoke")
	w.WaitUntil(`document.querySelector(".mailbox").innerText.trim() == "0"`)
	for path, want := range map[string]string{"/references?find=Alice": "alice\tbob: alice", "/?find=Alice": "alice\tbob\t123 ms"} {
		w.Do(chromedp.Navigate(url + path))
		w.WaitFor(want)
	}
}
