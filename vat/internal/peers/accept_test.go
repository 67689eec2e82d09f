package peers

import (
	"testing"

	"github.com/vatwork/vatwork/transport"
)

// TestJudge has a vat that is called m, and peers with lower and higher ids.
func TestJudge(t *testing.T) {
	for _, x := range []struct {
		name  string
		state connState
		peer  string
		epoch uint64
		want  verdict
	}{
		{"an earlier run", connAccepted, "a", 1, refuseOldRun},
		{"a later run", connAnswered, "z", 3, startNewSession},
		{"the peer had dialed, and lost its session", connAccepted, "z", 2, startNewSession},
		{"a lower peer used our connection, and lost its session", connAnswered, "a", 2, startNewSession},
		{"both dial, and ours stays", connDialed, "z", 2, keepOwnConn},
		{"a higher peer used our connection", connAnswered, "z", 2, keepOwnConn},
		{"both dial, and the peer's stays", connDialed, "a", 2, usePeersConn},
	} {
		p := &peer{state: x.state, conn: new(conn), hello: transport.Hello{Epoch: 2}}
		if got := p.judge(transport.Hello{ID: transport.VatID(x.peer), Epoch: x.epoch}, "m"); got != x.want {
			t.Errorf("%s: verdict %d, want %d", x.name, got, x.want)
		}
	}
}
