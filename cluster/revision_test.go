package cluster

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/api/revision"
)

// TestRevision lets a current member join, and then one that announces no revision, as released versions do.
func TestRevision(t *testing.T) {
	alice, cfg := start(t, configOf("alice")), configOf("bob")
	cfg.Join = []string{alice.GossipAddr()}
	start(t, cfg)
	alice.sees("join " + string(cfg.ID))
	if got := revision.Lowest(alice.Node); got != revision.Current {
		t.Errorf("the lowest revision of two current members is %d", got)
	}
	old := newTestIdentity("old")
	newRogue(t, "old", func(at netip.AddrPort) []byte { return old.says("old", at, 1).encode() }).meets(alice)
	alice.sees("join " + string(old.id))
	if got := revision.Lowest(alice.Node); got != 0 {
		t.Errorf("the lowest revision is %d with an old member", got)
	}
}

func TestRevisionOfDepartedMember(t *testing.T) {
	now, self, old := time.Unix(1000, 0), plainSays("plain:self", "self", 1), plainSays("plain:old", "old", 1)
	self.revision = revision.Current
	d := newDirectory(self, 10, now)
	d.remember(old, now)
	d.join(old, now)
	for _, tt := range []struct {
		state State
		age   time.Duration
		want  revision.Number
	}{{Alive, revisionHold, 0}, {Failed, revisionHold - 1, 0}, {Failed, revisionHold, revision.Current}, {Left, 0, revision.Current}} {
		d.names["old"].state = tt.state
		if got := d.lowestRevision(now.Add(tt.age)); got != tt.want {
			t.Errorf("the lowest revision is %d when the old member has been %s for %v, want %d", got, tt.state, tt.age, tt.want)
		}
	}
}

// TestFullAnnouncement starts with addresses that leave no room for the revision, as released versions could.
func TestFullAnnouncement(t *testing.T) {
	cfg := configOf("alice")
	a := &announcement{id: cfg.ID, signature: make([]byte, 64), addresses: []string{"a!" + strings.Repeat("b", 120), "a!" + strings.Repeat("b", 120), "a!b"}}
	for len(a.encode()) < maxMetadataBytes {
		a.addresses[2] += "b"
	}
	cfg.Addresses = a.addresses
	if got := revision.Lowest(start(t, cfg).Node); got != 0 {
		t.Errorf("the node has the revision %d, but can't announce it", got)
	}
}
