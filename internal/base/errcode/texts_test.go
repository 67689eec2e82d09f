package errcode_test

import (
	"errors"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/transport"
)

// TestReleasedTexts pins the texts by which other processes, including those of the last release, decide what to do.
func TestReleasedTexts(t *testing.T) {
	refusal := &transport.RefusedError{Peer: "plain:alice", Reason: errors.New("unknown")}
	for _, tt := range []struct{ got, released string }{
		{errcode.LimitText, ": Limits."},
		{errcode.NothingPublishedText, "nothing is published for it"},
		{errcode.TruncatedText, "…"},
		{errcode.NoSuchObjectText, "there is no such object"},
		{vatnet.AbortIdle, "idle"},
		{refusal.Error(), "transport: vat plain:alice is not admitted: unknown"},
		{cluster.ErrNotAdmitted.Error(), "cluster: neither a member of this vat's cluster nor on its list of allowed keys: " +
			"join the cluster, by its gossip key and the address of a member, or have the key allowed"},
	} {
		if tt.got != tt.released {
			t.Errorf("the last release depends on %q, which is now %q", tt.released, tt.got)
		}
	}
}

func TestJavaScriptHasSameText(t *testing.T) {
	source, err := os.ReadFile("../../../web/client/link.js")
	if err != nil {
		t.Fatal(err)
	}
	if want := "const noSuchObject = " + strconv.Quote(errcode.NoSuchObjectText); !strings.Contains(string(source), want) {
		t.Errorf("link.js lacks the line %s", want)
	}
}
