package cluster

import (
	"crypto/ed25519"
	"flag"
	"log/slog"
	"net/netip"
	"testing"
	"time"

	"go.uber.org/goleak"

	_ "github.com/vatwork/vatwork/internal/testutil/lightactors"
	"github.com/vatwork/vatwork/transport"
)

// asChild runs a node if this program was started for that, and reports whether it was: see
// process_test.go.
var asChild = func() bool { return false }

func TestMain(m *testing.M) {
	if asChild() {
		return
	}
	// These tests mostly wait for the gossip. The command line is parsed later, and can say otherwise.
	if err := flag.Set("test.parallel", "6"); err != nil {
		panic(err)
	}
	// Close does not wait for a probe.
	goleak.VerifyTestMain(m, goleak.IgnoreTopFunction("github.com/hashicorp/memberlist.(*Memberlist).probeNode"))
}

// quiet is a logger for tests that do not read the log.
var quiet = slog.New(slog.DiscardHandler)

// fast is the pace of the tests. Suspicion lasts long, because probes fail on a busy machine.
var fast = Timing{
	ProbeInterval:    100 * time.Millisecond,
	ProbeTimeout:     80 * time.Millisecond,
	SuspicionMult:    25,
	GossipInterval:   20 * time.Millisecond,
	PushPullInterval: 300 * time.Millisecond,
	StreamTimeout:    5 * time.Second,
	DeadTime:         30 * time.Second,
	MaxSlowdown:      1,
}

// unprobed sets a pace for tests in which no member fails: on a busy machine, probes do.
func unprobed(c *Config) { c.Timing.ProbeInterval = time.Hour }

var loopback = netip.MustParseAddrPort("127.0.0.1:7946")

// testIdentity is a key and its id.
type testIdentity struct {
	key ed25519.PrivateKey
	id  transport.VatID
}

// newTestIdentity returns an identity whose key depends only on name.
func newTestIdentity(name string) testIdentity {
	seed := make([]byte, ed25519.SeedSize)
	copy(seed, name)
	key := ed25519.NewKeyFromSeed(seed)
	return testIdentity{key: key, id: transport.KeyVatID(key.Public().(ed25519.PublicKey))}
}

func (p testIdentity) sign(b []byte) []byte { return ed25519.Sign(p.key, b) }

// says returns a signed announcement.
func (p testIdentity) says(name string, at netip.AddrPort, seq uint64, addresses ...string) *announcement {
	a := &announcement{name: name, gossip: at, id: p.id, addresses: addresses, seq: seq, revision: currentRevision}
	a.signature = p.sign(a.statement())
	return a
}

func plainSays(id transport.VatID, name string, seq uint64) *announcement {
	return &announcement{name: name, gossip: loopback, id: id, seq: seq, revision: currentRevision}
}
