package transport

import (
	"bytes"
	"crypto/ed25519"
	"flag"
	"testing"

	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/internal/testutil/wirepage"
)

var updatePage = flag.Bool("update", false, "rewrite the examples of BYTES.md")

// The examples in BYTES.md must have the hellos and keys that the code makes. Package wire tests the messages and
// signatures on the page.
func TestWirePage(t *testing.T) {
	page := func(seed byte) *Identity {
		return must(newIdentity(ed25519.NewKeyFromSeed(bytes.Repeat([]byte{seed}, ed25519.SeedSize))))
	}
	alice, bob, carol, dave := page(0x0a), page(0x0b), page(0x0c), page(0x0d)
	const features = FeatureHandoff | 1<<vatnet.Feature_keptResults | FeatureForwardedContacts
	made := map[string][]byte{
		"hello alice": must(Hello{ID: alice.ID(), Name: "alice", Features: features, Epoch: 1}.frame()),
		"hello plain": must(Hello{ID: "plain:alice", Features: features, Epoch: 1}.frame()),
		"public keys": bytes.Join([][]byte{key(alice), key(bob), key(carol), key(dave)}, nil),
	}
	if err := wirepage.Compare("../vat/internal/tests/BYTES.md", made, *updatePage); err != nil {
		t.Error(err)
	}
}

func key(id *Identity) ed25519.PublicKey {
	k, _ := id.ID().PublicKey()
	return k
}
