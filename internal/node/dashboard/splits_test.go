package dashboard

import (
	"slices"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/node/dashboard/insightapi"
	"github.com/vatwork/vatwork/transport"
)

// TestApart reports members that others cannot reach. A report counts if the member gives signs of life for some time after it.
func TestApart(t *testing.T) {
	alice, bob, carol, dave := idOf("alice"), idOf("bob"), idOf("carol"), idOf("dave")
	var suspected suspicions
	start := time.Now()
	tells := func(at time.Duration, of *memberInfo) memberInfo { // a member that has just answered
		of.latest, of.heard = answerFull, start.Add(at)
		return *of
	}
	reached := func(peer transport.VatID, ago time.Duration) []insightapi.Session {
		return []insightapi.Session{{Peer: string(peer), IsOpen: true, RoundTrip: 1, HeardAgo: uint64(ago)}}
	}
	for _, tt := range []struct {
		name       string
		at         time.Duration
		bob, carol *memberInfo
		want       []pair
	}{
		{"bob has lost both", 0, &memberInfo{failed: []string{string(carol), string(dave)}}, &memberInfo{}, nil},
		{"carol is alive", time.Second, &memberInfo{failed: []string{string(carol), string(dave)}}, &memberInfo{}, nil},
		{"carol is still alive", time.Second + splitAfter, &memberInfo{failed: []string{string(carol), string(dave)}}, &memberInfo{}, []pair{{bob, carol}}},
		{"carol reaches dave", 10 * time.Second, &memberInfo{failed: []string{string(dave)}}, &memberInfo{sessions: reached(dave, 1)}, nil},
		{"dave was heard no more", 20 * time.Second, &memberInfo{failed: []string{string(dave)}}, &memberInfo{sessions: reached(dave, 9*time.Second)}, nil},
		{"dave was heard again", 20 * time.Second, &memberInfo{failed: []string{string(dave)}}, &memberInfo{sessions: reached(dave, 1)}, []pair{{bob, dave}}},
		{"dave has failed", 31 * time.Second, &memberInfo{failed: []string{string(dave)}}, &memberInfo{sessions: reached(dave, 11*time.Second)}, nil},
		{"dave has started again", 40 * time.Second, &memberInfo{failed: []string{string(dave)}}, &memberInfo{sessions: reached(dave, 1)}, nil},
		{"bob is lost", 50 * time.Second, nil, &memberInfo{sessions: reached(dave, 1)}, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			answers := map[transport.VatID]memberInfo{alice: tells(tt.at, &memberInfo{}), carol: tells(tt.at, tt.carol)}
			if tt.bob != nil {
				answers[bob] = tells(tt.at, tt.bob)
			}
			var got []pair
			if got, suspected = suspected.find(start.Add(tt.at), answers); !slices.Equal(got, tt.want) {
				t.Errorf("find() = %v, want %v", got, tt.want)
			}
		})
	}
	p := &Page{cfg: Config{ID: alice, Name: "alice"}, member: town{"alice", "bob", "carol", "dave"}}
	if got := p.splits([]pair{{alice, dave}, {bob, dave}, {carol, dave}}); len(got) != 1 || got[0].Name != "dave" || !slices.Equal(got[0].From, []string{"alice", "bob", "carol"}) {
		t.Errorf("splits() = %v, want dave alone", got)
	}
}
