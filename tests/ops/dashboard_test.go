package ops

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"html"
	"iter"
	"log/slog"
	"math"
	"net"
	"net/http"
	"regexp"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/base/osutil/machine"
	"github.com/vatwork/vatwork/internal/node/dashboard/insightapi"
	"github.com/vatwork/vatwork/internal/sim/memdb"
	"github.com/vatwork/vatwork/internal/testutil/browser"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/internal/testutil/userapi"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/vat/kernel"
)

var tenants = saved.Declare[userapi.Tenant, userapi.TenantState]("tenant")

// A tenant gets into the trouble that it is told to. Its errors quote its key.
type tenant struct{ isRepaired *atomic.Bool }

func (x tenant) Submit(ctx context.Context, job string) error {
	switch job {
	case "send":
		return saved.Write(ctx, saved.Send(tenants.At(saved.Node(ctx), "to "+saved.Key(ctx)).Done))
	case "remind":
		return saved.Write(ctx, saved.Reminder("<i>due</i>", saved.Now(ctx)))
	}
	return saved.Write(ctx, saved.Reminder("tomorrow", saved.Now(ctx).Add(24*time.Hour)))
}

func (x tenant) OnReminder(ctx context.Context, _ string) error { return x.Done(ctx) }

func (x tenant) Done(ctx context.Context) error {
	if x.isRepaired.Load() {
		return nil
	}
	return errors.New("no funds for " + saved.Key(ctx))
}

func serveTenants(ctx context.Context, node *vatwork.Node, shared database.SlotDatabase, isRepaired *atomic.Bool) error {
	open := func(context.Context, userapi.TenantState) (userapi.TenantServer, error) {
		return tenant{isRepaired}, nil
	}
	_, err := saved.Serve(ctx, node, saved.ServeOptions{Shared: shared}, saved.Implement(tenants, userapi.TenantMethods, open), idle.kind("order"))
	return err
}

func withDashboard(c *vatwork.Config) { c.HTTP = "127.0.0.1:8080" }

var tag = regexp.MustCompile(`(?s)<svg.*?</svg>|<[^>]*>`)

// openView keeps a view of a simulated node's dashboard open. It returns a function that fails the test unless the view
// matches some patterns.
func openView(t *testing.T, node *vatwork.Node, portAndPath string) (want func(patterns ...string)) {
	page := openPage(t, node, portAndPath)
	return func(patterns ...string) {
		t.Helper()
		text := textOf(page())
		for _, pattern := range patterns {
			if !regexp.MustCompile(pattern).MatchString(text) {
				t.Errorf("the view doesn't match %q:\n%s", pattern, text)
			}
		}
	}
}

func textOf(page string) string {
	return html.UnescapeString(strings.Join(strings.Fields(tag.ReplaceAllString(page, " ")), " "))
}

// openPage is like openView, but its function returns the view's HTML.
func openPage(t *testing.T, node *vatwork.Node, portAndPath string) (page func() string) {
	client := &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		return machine.Dial(ctx, node.Logger(), network, address)
	}}}
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://127.0.0.1:"+portAndPath, nil)
	check(t, err)
	request.Header.Set("Accept", "text/event-stream")
	request.Header.Set("Authorization", "Bearer "+fixture.DashboardToken(node.Data()))
	response, err := client.Do(request)
	check(t, err)
	var shown atomic.Pointer[string]
	go func() {
		defer response.Body.Close()
		event := ""
		for lines := bufio.NewScanner(response.Body); lines.Scan(); {
			if data, ok := strings.CutPrefix(lines.Text(), "data: "); ok {
				event += data + " "
			} else if event != "" {
				shown.Store(new(event))
				event = ""
			}
		}
	}()
	return func() string { return *shown.Load() }
}

// A node that serves no objects shows those of the others, through failures and their repair.
func TestDashboardFollowsObjects(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		front := sim.Start("front", withDashboard)
		want := openView(t, front, "8080/objects")
		after := func(d time.Duration, patterns ...string) { t.Helper(); time.Sleep(d); want(patterns...) }
		after(time.Second, "No node serves durable objects")

		var isRepaired atomic.Bool
		for _, name := range []string{"a", "b"} {
			sim.Deploy(name, func(ctx context.Context, node *vatwork.Node) error {
				return serveTenants(ctx, node, sim.Database(node), &isRepaired)
			})
		}
		sim.Deploy("shy", func(ctx context.Context, node *vatwork.Node) error {
			_, err := saved.Serve(ctx, node, saved.ServeOptions{}, idle.kind("filed"))
			return err
		}, func(c *vatwork.Config) { c.HideActivity = true })
		after(5*time.Second, `Kinds order tenant .* a up 128 0 of 100.000 – – b up 128 0`, "Kind filed .* shy shares no details unknown",
			"Stuck messages The list may be incomplete for shy")
		check(t, sim.Node("shy").Close())
		after(5*time.Second, "No message has failed", "No reminder is")

		check(t, tenants.At(front, "ada").Submit(t.Context(), "send"))
		check(t, tenants.At(front, "ada").Submit(t.Context(), "send"))
		check(t, tenants.At(front, "bo").Submit(t.Context(), "remind"))
		stuck := []string{
			`tenant/ada tenant/to ada Tenant.done [ab] failing \d+ failures? \d+ \w+ 2 [^–]*no funds for to ada`,
			`tenant/bo <i>due</i> [ab] failing \d+ failures \d+ \w+ `,
		}
		after(20*time.Second, append(stuck, "no funds for bo")...)

		sim.BreakDatabase(nodetest.DatabaseDown)
		after(5*time.Second, "a and b can't use the database: simulated", "a down", "b down", `The list may be incomplete for a and b\.$`)
		sim.Heal()
		sim.Kill(sim.Node("a"))
		sim.Restart("b") // The reminder is backing off, and is only on disk.
		after(15*time.Second, append(stuck, "by b up 256")...)

		isRepaired.Store(true)
		after(2*time.Minute, "No message has failed", "No reminder is")
		sim.Kill(sim.Node("b"))
		after(30*time.Second, "No node serves the kind tenant : node [ab] has failed")
	})
}

// A countedDatabase counts the statements that read entries, and their rows.
type countedDatabase struct {
	database.SlotDatabase
	statements, rows atomic.Int64
}

type countedMember struct {
	database.Membership
	db *countedDatabase
}

type countedSlot struct {
	database.Held
	db *countedDatabase
}

func (d *countedDatabase) Join(ctx context.Context, node string) (database.Membership, error) {
	m, err := d.SlotDatabase.Join(ctx, node)
	return countedMember{m, d}, err
}

func (m countedMember) Take(ctx context.Context, slots []int) (map[int]database.Held, error) {
	taken, err := m.Membership.Take(ctx, slots)
	for i, held := range taken {
		taken[i] = countedSlot{held, m.db}
	}
	return taken, err
}

func (s countedSlot) Get(ctx context.Context, key string) ([]byte, error) {
	s.db.statements.Add(1)
	return s.Held.Get(ctx, key)
}

func (s countedSlot) Range(ctx context.Context, prefix, after string) iter.Seq2[database.Entry, error] {
	s.db.statements.Add(1)
	return func(yield func(database.Entry, error) bool) {
		for e, err := range s.Held.Range(ctx, prefix, after) {
			if s.db.rows.Add(1); !yield(e, err) {
				return
			}
		}
	}
}

// The view costs the same with ten times as many active objects, each with a reminder.
func TestDashboardCostIsConstant(t *testing.T) {
	longtests.Extra(t)
	const few = 100
	var allocated []uint64
	for _, objects := range []int{few, 10 * few} {
		nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
			node := sim.Start("a", withDashboard)
			db := &countedDatabase{SlotDatabase: sim.Database(node)}
			check(t, serveTenants(t.Context(), node, db, nil))
			done := make(chan error)
			for i := range objects {
				go func() { done <- tenants.At(node, fmt.Sprint(i)).Submit(t.Context(), "wait") }()
			}
			for range objects {
				check(t, <-done)
			}
			time.Sleep(time.Second)
			db.statements.Store(0)
			db.rows.Store(0)
			want := openView(t, node, "8080/objects")
			time.Sleep(10 * time.Second)
			const queues = 2 * database.Slots // Each is searched once for reminders that have failed at another node.
			if statements, rows := db.statements.Swap(0), db.rows.Load(); statements > queues || rows > queues {
				t.Errorf("with %d objects, opening the view takes %d statements and %d rows, want at most %d", objects, statements, rows, queues)
			}
			time.Sleep(10 * time.Second)
			if statements := db.statements.Load(); statements > 0 {
				t.Errorf("with %d objects, the open view has run %d statements, want none", objects, statements)
			}
			want(`a up 256 (100|1.000) of`, "No reminder is", `late\.$`)
			allocated = append(allocated, leastAllocated(*kernel.Attached[insightapi.StatusSource](node.Vat()).Load()))
		})
	}
	if len(allocated) == 2 && allocated[1] > allocated[0]*11/10 {
		t.Errorf("a node's status allocates %d bytes, and %d with ten times as many objects", allocated[0], allocated[1])
	}
}

// leastAllocated returns the bytes that a status allocates. Other goroutines can only add to a measurement.
func leastAllocated(source insightapi.StatusSource) uint64 {
	least := uint64(math.MaxUint64)
	for range 5 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		source.ObjectStatus()
		runtime.ReadMemStats(&after)
		least = min(least, after.TotalAlloc-before.TotalAlloc)
	}
	return least
}

// TestDashboardShowsKeysAsText gives stuck objects keys that look like markup, events or other keys, and shows them in a browser.
func TestDashboardShowsKeysAsText(t *testing.T) {
	longtests.Slow(t)
	longtests.Extra(t)
	w := browser.Open(t, browser.SignInMessages...)
	defer w.Close()
	nodes, db, log := nodetest.New(t), memdb.New(1), new(fixture.Log)
	var front *vatwork.Node
	for _, name := range []string{"one", "two"} {
		front = nodes.Start(name, func(c *vatwork.Config) {
			if name == "two" {
				c.HTTP, c.Logger = "127.0.0.1:0", slog.New(slog.NewTextHandler(log, nil))
			}
		})
		check(t, serveTenants(t.Context(), front, db.Connect(name, func() bool { return false }), new(atomic.Bool)))
	}
	keys := map[string]string{ // and how they are shown
		`<img src=x onerror=alert(1)>`:        `tenant/<img src=x onerror=alert(1)>`,
		`</td><a hx-post=/revoke>{{.}}&amp;`:  `tenant/</td><a hx-post=/revoke>{{.}}&amp;`,
		"a\r\n\r\ndata: <script>x</script>":   `"tenant/a\r\n\r\ndata: <script>x</script>"`,
		"\u202etxt.exe\x00\xff ":              `"tenant/\u202etxt.exe\x00\xff "`,
		strings.Repeat("W", 200) + "-the-end": "W…WWWWWWWW-the-end",
	}
	for key := range keys {
		check(t, errors.Join(tenants.At(front, key).Submit(t.Context(), "send"), tenants.At(front, key).Submit(t.Context(), "remind")))
	}
	w.SignIn(dashboardAddress.FindString(log.String()), fixture.DashboardToken(front.Data()), "/objects")
	for _, shown := range keys {
		for _, section := range []string{"messages", "reminders"} {
			w.WaitUntil(fmt.Sprintf(`document.getElementById(%q)?.parentNode.innerText.includes(%q)`, section, shown))
		}
	}
	w.WaitFor("Kinds order tenant", "<i>due</i>", "no funds for <img src=x")
	w.WaitUntil(`document.querySelectorAll(".shards .c0").length == 128 && document.querySelectorAll(".shards .c1").length == 128`)
	w.Shoot("objects")
	for _, width := range []int64{390, 1200} {
		w.Do(chromedp.EmulateViewport(width, 800))
		wrong, err := chromedp.Run(w.Context, chromedp.Evaluate[string](`[...document.querySelectorAll("#live *")]
			.filter(e => e.matches("img, a, script, i") || e.getBoundingClientRect().right > innerWidth).map(e => e.outerHTML).join("\n")`))
		if wrong != "" || err != nil {
			t.Errorf("at %d pixels, these elements come from keys or are outside the window: %v\n%s", width, err, wrong)
		}
	}
}
