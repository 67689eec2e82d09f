package dashboard

import (
	"context"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"
	"github.com/chromedp/chromedp"

	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/examples/hello/greeting"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/node/dashboard/insightapi"
	"github.com/vatwork/vatwork/internal/testutil/browser"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/names"
)

// A socialite has a busy session with each other member.
type socialite struct {
	neighbour
	self transport.VatID
}

func (s socialite) Sessions(context.Context) (sessions []insightapi.Session, failed []string, err error) {
	for _, name := range s.town {
		sessions = append(sessions, insightapi.Session{Peer: string(idOf(name)), IsOpen: true, RoundTrip: 123_000_000, Sent: 1234})
	}
	return sessions, nil, nil
}

type silentGreeter struct{}

func (silentGreeter) Greet(context.Context, greeting.Greeter_greet) error { return nil }

// crowded serves the page of a node in a cluster with many members, long names, and a store of saved references.
func crowded(t *testing.T, members town) (p *Page, url string, end func()) {
	t.Helper()
	memory := transport.NewMemory()
	network, err := memory.Vat(members[0], transport.Config{Name: members[0]})
	if err != nil {
		t.Fatal(err)
	}
	p = New(Config{
		Name: members[0], Cluster: members[0], ID: idOf(members[0]), Started: time.Now(), Logger: slog.Default(), IsServed: true, Token: testToken, Saved: new(shelf).admin,
		IsOwn: func(capnp.Method) bool { return false },
		Names: func(context.Context) []names.Record { return nil },
		Ping:  func(context.Context, cluster.Member) (time.Duration, error) { return 240 * time.Microsecond, nil },
	})
	p.reach = func(_ context.Context, id transport.VatID) insightapi.Insight {
		return insightapi.NewInsight(lender{socialite{neighbour{town: members}, id}})
	}
	v, err := vat.New(vat.Config{Network: network})
	if err != nil {
		t.Fatal(err)
	}
	object, err := vat.Spawn[greeting.Greeter](v, greeting.Greeter_Methods, func() greeting.Greeter_Server { return silentGreeter{} },
		vat.Named(storeapi.ActorName("room", shelvedObject)+".1"))
	if err != nil {
		t.Fatal(err)
	}
	p.Start(v, members)
	web := httptest.NewServer(signedIn(p))
	return p, web.URL, func() {
		web.CloseClientConnections()
		web.Close()
		p.Close()
		object.Release()
		if err := kernel.Of(v).Abort(); err != nil {
			t.Error(err)
		}
	}
}

// outside lists controls that a visitor reaches only by scrolling sideways, and covered lists elements of the map that cover
// each other.
const (
	outside = `[...document.querySelectorAll("a, button, summary, input, select, th, td")].filter(e => {
		const r = e.getBoundingClientRect()
		return r.width > 0 && !e.classList.contains("skip") && (r.left < -1 || r.right > innerWidth + 1)
	}).map(e => e.tagName + ": " + e.textContent).join("\n")`
	covered = `(() => {
		const all = [...document.querySelectorAll(".map text, .map circle")].map(e => [e, e.getBoundingClientRect()]), found = []
		all.forEach(([a, r], i) => all.slice(i + 1).forEach(([b, s]) => {
			if (r.left + 1 < s.right && s.left + 1 < r.right && r.top + 1 < s.bottom && s.top + 1 < r.bottom)
				found.push((a.textContent || a.parentNode.textContent) + " and " + (b.textContent || b.parentNode.textContent))
		}))
		return found.join("\n")
	})()`
)

// TestLayoutInBrowser shows crowded pages on a phone, and on a larger screen.
func TestLayoutInBrowser(t *testing.T) {
	longtests.Slow(t)
	longtests.Extra(t)
	w := browser.Open(t)
	defer func() { w.Close() }()
	for _, count := range []int{2, 3, 4, 7, 9, 12} {
		var members town
		for i := range count {
			members = append(members, fmt.Sprintf("payments-worker-7d9f8-%d", i))
		}
		_, url, end := crowded(t, members)
		for _, width := range []int64{400, 1200} {
			w.Do(chromedp.EmulateViewport(width, 800), chromedp.Navigate(url+"/"))
			w.WaitFor(fmt.Sprintf("%d members", count), "123 ms")
			w.Picture(fmt.Sprintf("crowd-%d-%d", count, width))
			for what, script := range map[string]string{"is outside of the window": outside, "covers each other in the map": covered} {
				if found, err := chromedp.Run(w.Context, chromedp.Evaluate[string](script)); err != nil || found != "" {
					t.Errorf("with %d members and %d pixels this %s: %v\n%s", count, width, what, err, found)
				}
			}
		}
		if count == 12 {
			w.Do(chromedp.EmulateViewport(400, 800), chromedp.Navigate(url+"/vat"))
			w.WaitFor("a label", "Revoke")
			w.Do(chromedp.Click("td summary"))
			w.WaitFor("Revoke for all holders")
			w.Picture("revoke-400")
			if found, err := chromedp.Run(w.Context, chromedp.Evaluate[string](outside)); err != nil || found != "" {
				t.Errorf("on the page of the vat this is outside of the window: %v\n%s", err, found)
			}
		}
		w.Do(chromedp.Navigate("about:blank"))
		end()
	}
}

// TestLabels looks up the labels of saved objects.
func TestLabels(t *testing.T) {
	l := labelsOf([]savedRow{
		{Label: "third", actor: "room.2"}, {Label: "plans", actor: "room.2"}, {actor: "room.3"}, {Label: "plans", actor: "room.1"},
	})
	for object, want := range map[string]string{
		"object/room.1.7": "plans", "object/room.2.8": "plans (room.2)", "object/room.3.9": "", "object/other": "", "": "",
	} {
		if got := l.of(object); got != want {
			t.Errorf("%q is called %q, want %q", object, got, want)
		}
	}
}

// TestLosses groups members that failed soon after each other.
func TestLosses(t *testing.T) {
	at := time.Unix(1000, 0)
	var failed []cluster.Member
	for name, after := range map[string]time.Duration{"a": 0, "b": 4 * time.Second, "c": 14 * time.Second, "d": 20 * time.Second} {
		failed = append(failed, cluster.Member{Name: name, Since: at.Add(after)})
	}
	want := []loss{{Names: []string{"d"}, At: at.Add(20 * time.Second), Within: 0}, {Names: []string{"a", "b", "c"}, At: at, Within: 14 * time.Second}}
	if got := losses(failed); !reflect.DeepEqual(got, want) {
		t.Errorf("losses() = %+v, want %+v", got, want)
	}
	p := New(Config{IsServed: true})
	var b strings.Builder
	if err := p.templates["cluster"].ExecuteTemplate(&b, "live", clusterData{Lost: want}); err != nil {
		t.Fatal(err)
	}
	if text := b.String(); !strings.Contains(text, "<strong>a, b and c</strong>\nwere lost within 14 s") || strings.Contains(text, "at the same time") {
		t.Errorf("the page says\n%s", text)
	}
}
