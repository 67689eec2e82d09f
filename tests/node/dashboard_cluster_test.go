package node

import (
	"bufio"
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/hello/greeting"
	"github.com/vatwork/vatwork/internal/core/capability/capnpbugs"
	"github.com/vatwork/vatwork/internal/node/dashboard/insightapi"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/vat"
)

// followPage reads the events of a live page until one of them has all texts.
func followPage(t *testing.T, n *vatwork.Node, path string, want ...string) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, webURLs(n)[0]+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Accept", "text/event-stream")
	response, err := fixture.DashboardClient(n.Data()).Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	lines := bufio.NewScanner(response.Body)
	var event strings.Builder
	for lines.Scan() {
		if lines.Text() != "" {
			event.WriteString(strings.TrimPrefix(lines.Text(), "data: "))
			continue
		}
		text, hasAll := event.String(), true
		for _, x := range want {
			hasAll = hasAll && strings.Contains(text, x)
		}
		if hasAll {
			return
		}
		event.Reset()
	}
	t.Errorf("%s does not show %q: %v", path, want, lines.Err())
}

// TestPageOfCluster shows what happens between two nodes on the page of a third. A fourth node
// hides its activity.
func TestPageOfCluster(t *testing.T) {
	longtests.Slow(t)
	capnpbugs.SkipIfOff(t)
	alice, _ := start(t, configure(t, "alice", withPage))
	bob, _ := start(t, configure(t, "bob", joining(alice)))
	carol, _ := start(t, configure(t, "carol", joining(alice)))
	dave, _ := start(t, configure(t, "dave", joining(alice), func(c *vatwork.Config) { c.HideActivity = true }))
	if err := alice.Member().WaitFor(t.Context(), bob.Vat().ID(), carol.Vat().ID(), dave.Vat().ID()); err != nil {
		t.Fatal(err)
	}
	if err := carol.Publish(t.Context(), "greeter", greeting.Greeter_ServerToClient(panicking{})); err != nil {
		t.Fatal(err)
	}
	g := vatwork.Find[greeting.Greeter](bob, "greeter")
	defer g.Release()
	if err := vatwork.Ready(t.Context(), g); err != nil {
		t.Fatal(err)
	}
	followPage(t, alice, "/", "<th>bob<th>carol", "shares no details")
	followPage(t, alice, "/references", "carol: Greeter", "<th>bob")
}

// TestInsightOfOutsider asks a node about its sessions from a vat that may connect but is not a
// member.
func TestInsightOfOutsider(t *testing.T) {
	alice, _ := start(t, configure(t, "alice", beOpen))
	client, err := vatwork.Dial(t.Context(), vatwork.ClientConfig{Nodes: []string{addressOf(alice)}})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	insight := vat.Bootstrap[insightapi.Insight](t.Context(), client.Vat(), alice.Vat().ID())
	defer insight.Release()
	if _, _, err := insight.Sessions(t.Context()); err == nil || !strings.Contains(err.Error(), "no member") {
		t.Errorf("Sessions() = %v, want that the caller is no member", err)
	}
}
