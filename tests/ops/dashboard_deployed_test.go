//go:build unix

package ops

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/internal/testutil/browser"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/internal/testutil/pg"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved/postgres"
	"github.com/vatwork/vatwork/vat"
)

// A deployment has the dashboard of the node "front" in a browser, under a path of a sign-on proxy.
type deployment struct {
	*browser.Window
	nodes *nodetest.Cluster
	front *vatwork.Node
	root  string
}

func deploy(t *testing.T, expected ...string) *deployment {
	longtests.Slow(t)
	longtests.Extra(t)
	const prefix = "/ops/front"
	d, log := &deployment{Window: browser.Open(t, append(expected, browser.SignInMessages...)...), nodes: nodetest.New(t)}, new(fixture.Log)
	d.front = d.nodes.Start("front", func(c *vatwork.Config) { c.HTTP, c.Logger = "127.0.0.1:0", slog.New(slog.NewTextHandler(log, nil)) })
	onward := http.StripPrefix(prefix, httputil.NewSingleHostReverseProxy(fixture.Must(url.Parse(dashboardAddress.FindString(log.String())))))
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.URL.Path, prefix+"/") {
			t.Errorf("%s %s has left the dashboard's path", r.Method, r.URL)
		}
		r.Header.Set("Authorization", "Bearer of.the.proxy")
		r.Header.Set("X-Groups", strings.Repeat("g", 24<<10))
		onward.ServeHTTP(w, r)
	}))
	t.Cleanup(func() { d.Close(); proxy.CloseClientConnections(); proxy.Close() })
	d.root = proxy.URL + prefix + "/"
	d.SignIn(d.root, fixture.DashboardToken(d.front.Data()), "")
	return d
}

func (d *deployment) open(view string) { d.Helper(); d.Do(chromedp.Navigate(d.root + view)) }

// press clicks on the element that a script returns, and waits for the next page.
func (d *deployment) press(element string) {
	d.Helper()
	d.WaitUntil(fmt.Sprintf(`(e => !!e && (window.isOld = true, setTimeout(() => e.click(), 50), true))(%s)`, element))
	for isLoaded := false; !isLoaded && d.Context.Err() == nil; time.Sleep(20 * time.Millisecond) {
		isLoaded, _ = chromedp.Run(d.Context, chromedp.Evaluate[bool](`!window.isOld && document.readyState == "complete"`)) // It fails between two pages.
	}
}

type greeter struct{}

func (greeter) Greet(context.Context, string) (string, error) { return "", nil }

func (d *deployment) spawn(name string) greeting.Greeter {
	x := fixture.Must(vat.Spawn[greeting.Greeter](d.front.Vat(), greeting.GreeterMethods, func() greeting.GreeterServer { return greeter{} }, vat.Named(name)))
	d.Cleanup(func() { runtime.KeepAlive(x) })
	return x
}

func TestDashboardRevokesTheRightReference(t *testing.T) {
	d := deploy(t)
	ctx, plain := t.Context(), greeting.NewGreeter(greeter{})
	check(t, vatwork.Publish(ctx, d.front, "lobby", plain))
	toActor, _, err := vat.Narrow(ctx, d.front.Vat(), d.spawn("vault"), vat.Only(greeting.GreeterMethods))
	check(t, err)
	toPlain, _, err := vat.Narrow(ctx, d.front.Vat(), plain, vat.Only(greeting.GreeterMethods))
	check(t, err)
	d.open("vat")
	d.press(`[...document.querySelectorAll("[aria-labelledby=narrowed] tr")].find(r => r.innerText.includes("lobby"))?.querySelector("button")`)
	d.WaitFor("The narrowed reference to lobby, Greeter is revoked")
	d.press(`document.querySelector("main a")`)
	d.WaitUntil(`document.querySelector("[aria-labelledby=narrowed] tbody")?.innerText.startsWith("object/vault")`)
	fixture.Must(toActor.Greet(ctx, ""))
	_, err = toPlain.Greet(ctx, "")
	fixture.WantError(t, err, "revoked")
}

func TestDashboardFindsActors(t *testing.T) {
	d := deploy(t, "404")
	for i := range 44 {
		d.spawn(fmt.Sprint("cell-", i))
	}
	last := d.spawn("Zed")
	check(t, vatwork.Publish(t.Context(), d.front, "Checkout", last))
	for _, search := range []string{"checkout", "zED"} {
		d.open("actors?at=" + search)
		d.WaitFor("object/Zed", "published as Checkout")
	}
	d.open("actors")
	d.press(`[...document.links].find(a => a.innerText == "show more")`)
	d.WaitFor("cell-43", "object/Zed")

	d.open("actors?at=object/cell-1")
	d.press(`(b => (b.onclick = () => { b.form.id.value = "object/cell-99" }, b))(document.querySelector("[formaction]"))`)
	d.WaitFor("object/cell-99 has already ended", "Back to the dashboard")

	d.open("references?of=front:+Checkout")
	d.WaitFor("Who can call front: Checkout", "Nobody holds it now")
}

func TestDashboardShowsMembers(t *testing.T) {
	d := deploy(t)
	long := strings.Repeat("w", 63)
	var others []*vatwork.Node
	for _, end := range []string{"1", "2"} {
		others = append(others, d.nodes.Start(long+end))
	}
	d.open("")
	d.WaitFor("3 members", "Sessions between members")
	d.WaitUntil(`[...document.querySelectorAll("tbody th")].every(e => e.scrollWidth <= e.clientWidth)`)
	d.open("vat")
	time.Sleep(4 * time.Second) // The rates cover three samples.
	d.WaitUntil(`[...document.querySelectorAll("[aria-labelledby=sessions] summary")].filter(e => e.innerText.includes("no calls")).length == 2`)
	d.open("")
	d.nodes.Kill(others[0])
	d.WaitFor("has failed. It last answered")
}

func TestDashboardFindsObjectsThroughOutage(t *testing.T) {
	d := deploy(t)
	database := pg.NewProxy(t, startPostgres(t))
	start := func(name string) *vatwork.Node {
		pool := fixture.Must(sql.Open("postgres", database.Address()))
		t.Cleanup(func() { pool.Close() })
		node := d.nodes.Start(name)
		check(t, serveTenants(t.Context(), node, postgres.New(pool, postgres.Options{AllowFsyncOff: true}), new(atomic.Bool)))
		return node
	}
	first := start("one")
	check(t, tenants.At(first, "ada").Submit(t.Context(), "plan"))
	d.open("objects?find=ada")
	d.WaitFor("tenant/ada\tone\tactive\ttomorrow at")
	check(t, first.Close())
	two, three := start("two"), start("three")
	d.WaitUntil(`/tenant\/ada\t(two|three)\tidle\ttomorrow at/.test(document.body.innerText)`)
	database.Cut(true)
	d.WaitFor("can't use the database", "unknown:")
	database.Cut(false)
	d.WaitUntil(`/tenant\/ada\t(two|three)\tidle\ttomorrow at/.test(document.body.innerText) && !document.querySelector(".alert")`)
	d.open("objects?find=nobody")
	d.WaitFor("No object has the key")
	check(t, two.Close())
	check(t, three.Close())
}

func startPostgres(t *testing.T) *pg.Server {
	server := pg.New(t)
	t.Cleanup(server.Remove)
	check(t, server.Create())
	return server
}
