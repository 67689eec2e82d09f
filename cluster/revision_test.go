package cluster

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
)

// TestRevision checks that members learn each other's revision, and admit that of the last release, but no older one.
func TestRevision(t *testing.T) {
	alice, cfg := start(t, configOf("alice")), configOf("bob")
	cfg.Join = []string{alice.GossipAddr()}
	start(t, cfg)
	alice.sees("join " + string(cfg.ID))
	announce := func(name string, revision uint8) testIdentity {
		member := newTestIdentity(name)
		newRogue(t, name, func(at netip.AddrPort) []byte {
			a := member.says(name, at, 1)
			a.revision = revision
			return a.encode()
		}).meets(alice)
		return member
	}
	announce("older", 1)
	released := announce("released", 2)
	alice.sees("join " + string(released.id))

	alice.Node.mu.RLock()
	defer alice.Node.mu.RUnlock()
	if alice.dir.names["older"] != nil {
		t.Error("a member of revision 1 was admitted")
	}
	for name, want := range map[string]uint8{"bob": 3, "released": 2} {
		if got := alice.dir.names[name].revision; got != want {
			t.Errorf("%s has the revision %d, want %d", name, got, want)
		}
	}
}

// TestFullAnnouncement starts with addresses that just exceed the room in an announcement.
func TestFullAnnouncement(t *testing.T) {
	cfg := configOf("alice")
	a := &announcement{id: cfg.ID, signature: make([]byte, 64), addresses: []string{"a!" + strings.Repeat("b", 120), "a!" + strings.Repeat("b", 120), "a!b"}}
	for len(a.encode()) <= maxMetadataBytes {
		a.addresses[2] += "b"
	}
	cfg.Addresses = a.addresses
	_, err := prepare(cfg)
	if wrong, ok := errors.AsType[*ConfigError](err); !ok || wrong.Field != "Addresses" {
		t.Errorf("got %v, want an error for the field Addresses", err)
	}
}
