package dashboard

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/internal/node/membership"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

// clusterData is the data of the cluster page.
type clusterData struct {
	Search      string
	IsLarge     bool // so large that some members must be searched for
	Members     []memberRow
	MoreMembers int         // members missing in Members
	Others      []memberRow // vats that are not members
	Sessions    []*pairRow  // between members
	More        int         // sessions missing in Sessions
	Lost        []loss
	Splits      []split
	Map         clusterMap
	Alive       int
	IsCutOff    bool // the last other members were lost together, so the fault may be this node's
	MoreNodes   int  // members missing in Map
	Unasked     int  // members that are not asked
}

// A memberRow is a vat that this node knows. Vats that are not members have only an ID and a Name.
type memberRow struct {
	cluster.Member
	Session  vat.Session // empty if there is none
	Rates    rates
	Trip     time.Duration // 0 if not known
	IsSelf   bool
	IsSilent bool   // it shares nothing
	OwnName  string // the name that a client gives itself, which nobody has verified
}

// A loss is a group of members that failed soon after each other. The cause may be the network.
type loss struct {
	Names  []string
	At     time.Time     // when the first one was lost
	Within time.Duration // until the last one was
	Heard  time.Time     // when a lone member last answered this page; zero if the page wasn't open then
}

// sameLoss is how close together failures count as one loss. Gossip finds them one after the other.
const sameLoss = 15 * time.Second

// How many members and sessions are shown.
const (
	maxMemberRows = 30
	maxPairRows   = 30
)

func (p *Page) clusterView(r *http.Request) any {
	d := clusterData{Search: strings.TrimSpace(r.FormValue("find")), Unasked: p.unasked()}
	p.viewers.search(d.Search)
	latest := p.latest()
	answers, apart := latest.answers, latest.apart
	sessions := map[transport.VatID]vat.Session{}
	for _, x := range latest.sessions {
		sessions[x.Peer] = x
	}
	row := func(m cluster.Member) memberRow {
		return memberRow{m, sessions[m.ID], latest.rates[m.ID], latest.trips[m.ID].Took, m.ID == p.cfg.ID, answers[m.ID].latest == answerSilent, ""}
	}
	known := map[transport.VatID]cluster.Member{}
	var failed []cluster.Member
	for _, m := range membership.Recent(p.member.Members()) {
		known[m.ID] = m
		d.Members = append(d.Members, row(m))
		d.Alive += btoi(m.State == cluster.Alive)
		if m.State == cluster.Failed {
			failed = append(failed, m)
		}
	}
	slices.SortStableFunc(d.Members, func(a, b memberRow) int { return cmp.Compare(a.rank(), b.rank()) })
	for _, x := range latest.sessions {
		if _, isKnown := known[x.Peer]; !isKnown {
			other := row(cluster.Member{ID: x.Peer, Name: p.called(x.Peer)})
			other.OwnName = latest.peerNames[string(x.Peer)]
			d.Others = append(d.Others, other)
		}
	}
	pairs := pairsOf(known, answers)
	d.Sessions, d.More = pairRows(pairs, d.Search)
	d.Splits = p.splits(apart)
	d.Map, d.MoreNodes = newMap(d.Members, pairs, apart)
	failed = slices.DeleteFunc(failed, func(m cluster.Member) bool { return slices.Contains(apart, pairOf(m.ID, p.cfg.ID)) })
	d.Lost = losses(failed)
	for i, l := range d.Lost {
		at := slices.IndexFunc(failed, func(m cluster.Member) bool { return m.Name == l.Names[0] })
		d.Lost[i].Heard = latest.trips[failed[at].ID].Heard
	}
	d.IsCutOff = d.Alive == 1 && len(d.Lost) > 0 && len(d.Lost[0].Names) > 1
	d.IsLarge = len(d.Members) > maxPlaces
	d.Members = slices.DeleteFunc(d.Members, func(m memberRow) bool { return !matches(d.Search, m.Name) })
	d.Members, d.MoreMembers = first(d.Members, maxMemberRows)
	return d
}

// rank puts this vat first, then failed members, those with a session, others, and those that left.
func (m memberRow) rank() int {
	switch {
	case m.IsSelf:
		return 0
	case m.State == cluster.Left:
		return 4
	case m.State != cluster.Alive:
		return 1
	case m.Session.IsOpen:
		return 2
	}
	return 3
}

// losses groups failed members that were lost soon after each other. The latest loss comes first.
func losses(failed []cluster.Member) (all []loss) {
	slices.SortFunc(failed, func(a, b cluster.Member) int { return a.Since.Compare(b.Since) })
	for _, m := range failed {
		if n := len(all); n == 0 || m.Since.Sub(all[n-1].At) >= sameLoss {
			all = append(all, loss{At: m.Since})
		}
		latest := &all[len(all)-1]
		latest.Names, latest.Within = append(latest.Names, m.Name), m.Since.Sub(latest.At)
	}
	slices.Reverse(all)
	return all
}

// first returns the first entries of a list, and how many are left out.
func first[T any](all []T, most int) (shown []T, more int) {
	shown = all[:min(len(all), most)]
	return shown, len(all) - len(shown)
}

// matches reports whether one of the texts contains what a visitor searches for, in any case.
func matches(search string, texts ...string) bool {
	search = strings.ToLower(search)
	return search == "" || slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(strings.ToLower(text), search) })
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}
