package dashboard

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"
	"github.com/chromedp/chromedp"

	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/testutil/browser"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

// A piece is a part of a match. It passes calls on to next, if it has that.
type piece struct{ next *greeting.Greeter }

func (p piece) Greet(ctx context.Context, what string) (string, error) {
	switch {
	case p.next != nil:
		return p.next.Greet(ctx, what)
	case what == "panic":
		panic("index out of range [9] with length 8")
	case what == "hang":
		<-ctx.Done()
	}
	return "", ctx.Err()
}

// A match is a vat with a page, and an actor whose calls go to its child board.
type match struct {
	page               *Page
	match, board, bots greeting.Greeter
}

func newMatch(t *testing.T, token string) *match {
	t.Helper()
	network, err := transport.NewMemory().Vat("alice", transport.Config{Name: "alice"})
	if err != nil {
		t.Fatal(err)
	}
	quiet := slog.New(slog.DiscardHandler)
	v, err := vat.New(vat.Config{Network: network, Logger: quiet})
	if err != nil {
		t.Fatal(err)
	}
	m := &match{page: New(Config{
		Name: "alice", ID: idOf("alice"), Started: time.Now(), Logger: quiet, IsServed: true, Token: token,
		IsOwn: func(capnp.Method) bool { return false }, Saved: func() storeapi.Admin { return storeapi.Admin{} },
	})}
	m.page.Start(v, town{"alice"})
	t.Cleanup(func() { m.page.Close(); kernel.Of(v).Abort() })
	leaf := func(context.Context, vat.Actor) (greeting.GreeterServer, error) { return piece{}, nil }
	m.match, err = vat.SpawnActor[greeting.Greeter](v, greeting.GreeterMethods, func(_ context.Context, self vat.Actor) (_ greeting.GreeterServer, err error) {
		if m.board, err = vat.SpawnActor[greeting.Greeter](self, greeting.GreeterMethods, leaf, vat.Named("board")); err == nil {
			m.bots, err = vat.SpawnActor[greeting.Greeter](self, greeting.GreeterMethods, leaf, vat.Named("bots"))
		}
		return piece{&m.board}, err
	}, vat.Named("match"))
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func greetLater(ctx context.Context, g greeting.Greeter, what string) <-chan error {
	result := make(chan error, 1)
	go func() {
		_, err := g.Greet(ctx, what)
		result <- err
	}()
	return result
}

// click clicks on a visible element. A script does that, because the page may change between finding and clicking.
func click(w *browser.Window, selector string) {
	w.Helper()
	w.WaitUntil(fmt.Sprintf("(e => !!e && e.checkVisibility() && (e.click(), true))(document.querySelector(%q))", selector))
}

// follow clicks on a link or a button, and waits for the next page.
func follow(w *browser.Window, selector string) {
	w.Helper()
	w.WaitUntil("window.isOld = true")
	script := fmt.Sprintf(`if (window.isOld && !window.isClicked && document.querySelector(%q)?.checkVisibility()) {
		window.isClicked = true;
		document.querySelector(%[1]q).click();
	}
	!window.isOld && document.readyState == "complete"`, selector)
	for w.Context.Err() == nil {
		if isLoaded, _ := chromedp.Run(w.Context, chromedp.Evaluate[bool](script)); isLoaded { // It fails between two pages.
			return
		}
		time.Sleep(20 * time.Millisecond)
	}
	w.Fatalf("%s leads to no other page", selector)
}

// TestStuckCallInBrowser finds a stuck call on the page and cancels it, so that the call behind it goes on. Then it
// restarts and stops an actor.
func TestStuckCallInBrowser(t *testing.T) {
	longtests.Slow(t)
	w := browser.Open(t, browser.SignInMessages...)
	m := newMatch(t, "secret")
	web := httptest.NewServer(m.page)
	defer web.Close()
	defer web.CloseClientConnections()
	defer w.Close()
	<-greetLater(t.Context(), m.bots, "panic")
	w.Do(chromedp.Navigate(web.URL), chromedp.SendKeys("input[name=token]", "secret"))
	follow(w, "form button")
	follow(w, `nav a[href="actors"]`)
	w.WaitFor("No call is running", "1 restart", "index out of range [9]")

	stuck := greetLater(t.Context(), m.board, "hang")
	w.WaitFor("call/1\tobject/match/board\tGreeter.greet\tlocal")
	waiting := greetLater(t.Context(), m.match, "move")
	w.WaitFor("Greeter.greet at object/match/board (queued behind call/1)")
	click(w, "tbody tr:first-child summary")
	w.Shoot("stuck")
	follow(w, "tbody tr:first-child button")
	if err := <-stuck; !errors.Is(err, vat.Interrupted) {
		t.Errorf("the stuck call ends with %v", err)
	}
	if err := <-waiting; err != nil {
		t.Errorf("the call behind it fails with %v", err)
	}
	follow(w, `a[title="object/match/bots"]`)
	click(w, ".actions summary")
	follow(w, ".actions button:not(.danger)")
	w.WaitFor("2 restarts")
	click(w, ".actions summary")
	w.Shoot("restarted")
	follow(w, ".actions button.danger")
	w.WaitFor("No running actor has")
	if _, err := m.bots.Greet(t.Context(), ""); err == nil || !strings.Contains(err.Error(), "has stopped") {
		t.Errorf("a call on the stopped actor = %v", err)
	}
}

// TestOnlyOwnerActs shows that stopping an actor takes the token.
func TestOnlyOwnerActs(t *testing.T) {
	for _, tt := range []struct {
		name, token, shown, site string
		want                     int
	}{
		{"no token at all", "", "", "same-origin", http.StatusUnauthorized},
		{"wrong token", "secret", "guess", "same-origin", http.StatusUnauthorized},
		{"another site", "secret", "secret", "cross-site", http.StatusForbidden},
		{"owner", "secret", "secret", "same-origin", http.StatusSeeOther},
	} {
		t.Run(tt.name, func(t *testing.T) {
			m, w := newMatch(t, tt.token), httptest.NewRecorder()
			r := httptest.NewRequest(http.MethodPost, "http://localhost/actors/stop", strings.NewReader("id=object/match"))
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			r.Header.Set("Authorization", "Bearer "+tt.shown)
			r.Header.Set("Sec-Fetch-Site", tt.site)
			m.page.ServeHTTP(w, r)
			_, err := m.match.Greet(t.Context(), "")
			if w.Code != tt.want || (err != nil) != (tt.name == "owner") {
				t.Errorf("the status is %d, want %d; a call then ends with %v", w.Code, tt.want, err)
			}
		})
	}
}

// TestManyActors shows that the page stays small among many idle actors, and has the one that is stuck.
func TestManyActors(t *testing.T) {
	m := newMatch(t, testToken)
	all := make([]greeting.Greeter, longtests.Pick(2000, 1_000_000))
	for i := range all {
		var err error
		if all[i], err = vat.Spawn[greeting.Greeter](m.page.vat, greeting.GreeterMethods, func() greeting.GreeterServer { return piece{} }); err != nil {
			t.Fatal(err)
		}
	}
	greetLater(t.Context(), all[len(all)-1], "hang")
	for calls := 0; calls == 0; time.Sleep(time.Millisecond) {
		_, calls = m.page.vat.RunningCalls(nil, 0)
	}
	for _, path := range []string{"/actors", "/vat"} {
		w, began := httptest.NewRecorder(), time.Now()
		signedIn(m.page).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://localhost"+path, nil))
		t.Logf("%s with %d actors: %d bytes in %v", path, len(all), w.Body.Len(), time.Since(began))
		if page := w.Body.String(); len(page) > 30<<10 || !strings.Contains(page, fmt.Sprintf(">object/%d", len(all))) {
			t.Errorf("%s has %d bytes, and should show the last actor:\n%.3000s", path, len(page), page)
		}
	}
	runtime.KeepAlive(all)
}
