//go:build unix

package crowd

import (
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

// patience ends a wait for something that will never happen.
const patience = 6 * time.Minute

// A crowd is the test's view of the people who use a cluster.
type crowd struct {
	*cluster
	guests, tabs *group
	layout       layout
	isSpread     bool     // Guests dial a random node first, instead of their room's.
	rooms        []string // The first is the busiest.
	invited      uint32   // the number of people so far
	announcement uint32   // the latest one
}

// A group has the people of one process.
type group struct {
	*process
	size          int
	present, left []person
	errors        map[string]int
}

func newCrowd(t *testing.T, l layout, isStarved bool) *crowd {
	needNodeJS(t)
	c := &crowd{cluster: startCluster(t, isStarved), layout: l}
	tabs := exec.Command("node", "--expose-gc", "testdata/tabs.mjs", string(saved.Gone), string(vat.NotRun))
	c.guests = &group{process: c.startProcess("guests", inRole("guests")), size: *guestCount, errors: map[string]int{}}
	c.tabs = &group{process: c.startProcess("tabs", tabs), size: *tabCount, errors: map[string]int{}}
	time.Sleep(*pause) // The shards spread over the nodes.
	return c
}

func (c *crowd) groups() []*group { return []*group{c.guests, c.tabs} }

func byID(people []person) map[uint32]person {
	all := map[uint32]person{}
	for _, p := range people {
		all[p.ID] = p
	}
	return all
}

// fill invites people until a group is complete, and waits until they have subscribed.
func (c *crowd) fill(g *group) {
	var people []person
	for range g.size - len(g.present) {
		p := person{ID: c.invited, Room: c.layout(c.invited)}
		c.invited++
		people = append(people, p)
		if !slices.Contains(c.rooms, p.Room) {
			c.rooms = append(c.rooms, p.Room)
		}
	}
	people = c.ask(request{Do: "invite", People: people}).People
	g.ask(request{Do: "arrive", People: people, Sites: c.sites, IsSpread: c.isSpread})
	g.present = append(g.present, people...)
}

// play completes the crowd, and has everybody make calls.
func (c *crowd) play() {
	for _, g := range c.groups() {
		c.fill(g)
		g.ask(request{Do: "cheer", Millis: every.Milliseconds()})
	}
}

// dismiss disconnects the first n people of the group, and keeps their outcomes.
func (g *group) dismiss(n int) {
	r := g.ask(request{Do: "leave", People: g.present[:n]})
	g.present, g.left = g.present[n:], append(g.left, r.People...)
	for kind, count := range r.Errors {
		g.errors[kind] += count
	}
}

// host returns the node of the busiest room.
func (c *crowd) host() string { return c.ask(request{Do: "host", Rooms: c.rooms}).Host }

// rollCall makes an announcement in each room, and waits until everybody has heard it. The subscriptions of the revoked
// people must end instead.
func (c *crowd) rollCall(revoked ...person) {
	c.t.Helper()
	c.announcement++
	c.ask(request{Do: "announce", Rooms: c.rooms, Announcement: c.announcement})
	expected := byID(revoked)
	for deadline := time.Now().Add(patience); ; time.Sleep(100 * time.Millisecond) {
		q := request{Do: "status", Announcement: c.announcement}
		guests, tabs := c.guests.ask(q), c.tabs.ask(q)
		ended := slices.Concat(guests.People, tabs.People)
		if behind := guests.Behind + tabs.Behind; behind > 0 && time.Now().Before(deadline) {
			continue
		} else if behind > 0 {
			c.t.Fatalf("%d guests and %d tabs haven't come back", guests.Behind, tabs.Behind)
		}
		reasons := map[string]int{}
		for _, p := range ended {
			if _, isRevoked := expected[p.ID]; !isRevoked || !p.IsGone {
				reasons[p.Ended]++
			} else if p.Heard < c.announcement {
				delete(expected, p.ID)
			}
		}
		if len(reasons) > 0 {
			c.t.Fatalf("%d subscriptions have ended for good, and %d links were revoked: %.3000s", len(ended), len(revoked), listCounts(reasons))
		}
		if len(expected) > 0 {
			c.t.Fatalf("%d people have heard an announcement that was made after their revocation", len(expected))
		}
		return
	}
}

// restart takes a node down, waits for the crowd, and starts the node again, which moves its rooms back.
func (c *crowd) restart(name, how string, takeDown func(name string)) {
	role := ""
	if name == c.host() {
		role = ", the first room's host"
	}
	began := time.Now()
	takeDown(name)
	down := time.Since(began)
	c.rollCall()
	c.logf("%s %s%s: down after %.1f s, everybody back after %.1f s", how, name, role, down.Seconds(), time.Since(began).Seconds())
	c.start(name)
	time.Sleep(*pause)
	c.rollCall()
}

// revoke takes back the oldest tenth of the links, and replaces their holders with new people.
func (c *crowd) revoke() {
	var people []person
	for _, g := range c.groups() {
		people = append(people, g.present[:g.size/10]...)
	}
	c.ask(request{Do: "revoke", People: people})
	c.rollCall(people...)
	for _, g := range c.groups() {
		g.dismiss(g.size / 10)
	}
	c.logf("revoked %d links", len(people))
	c.play()
}

// leave dismisses everybody, and compares the outcome of each call so far with what the rooms have stored.
func (c *crowd) leave() {
	for _, g := range c.groups() {
		g.dismiss(len(g.present))
	}
	stored := map[uint32][]byte{}
	for _, t := range c.ask(request{Do: "tallies", Rooms: c.rooms}).Tallies {
		stored[t.Person] = t.Runs
	}
	for _, g := range c.groups() {
		counts := map[rune]int{}
		for _, p := range g.left {
			runs := make([]byte, len(p.Outcomes))
			copy(runs, stored[p.ID])
			for serial, outcome := range p.Outcomes {
				counts[outcome]++
				if n := runs[serial]; n > 1 || outcome == acknowledged && n == 0 || outcome == notRun && n == 1 {
					c.t.Fatalf("%s: call %d of person %d has the outcome %q, and counts %d times", g.name, serial, p.ID, outcome, n)
				}
			}
		}
		c.logf("%s: %d calls acknowledged, %d refused, %d with an unknown outcome; failed attempts:%s",
			g.name, counts[acknowledged], counts[notRun], counts[unknown], listCounts(g.errors))
		if g.size > 0 && counts[acknowledged] == 0 {
			c.t.Errorf("%s: no call was acknowledged", g.name)
		}
	}
}

// listCounts returns a line for each key.
func listCounts(counts map[string]int) (text string) {
	for _, key := range slices.Sorted(maps.Keys(counts)) {
		text += fmt.Sprintf("\n%7d %s", counts[key], key)
	}
	return text
}
