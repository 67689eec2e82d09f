package workers

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/transport"
)

func TestBadAddressFailsDial(t *testing.T) {
	taken := must(net.Listen("tcp", "127.0.0.1:0"))
	defer taken.Close()
	node := []string{fmt.Sprintf("%s@%s", must(transport.NewIdentity()).ID(), taken.Addr())}
	check := func(cfg vatwork.ClientConfig, want string) {
		if _, err := vatwork.Dial(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Listen %q, Advertise %q: Dial = %v, want %q", cfg.Listen, cfg.Advertise, err, want)
		}
	}
	for _, listen := range []string{taken.Addr().String(), "7100", "127.0.0.1", "127.0.0.1:", "127.0.0.1:70000", "::1:7100", "tcp://127.0.0.1:1"} {
		check(vatwork.ClientConfig{Nodes: node, Listen: listen}, "ClientConfig.Listen "+listen)
	}
	for _, advertise := range []string{"0.0.0.0:7100", "[::]:7100", ":7100", "worker", "worker:0", "a b:1", "::1:7100", "[fe80::1%eth0]:1"} {
		check(vatwork.ClientConfig{Nodes: node, Listen: taken.Addr().String(), Advertise: advertise}, "ClientConfig.Advertise "+advertise)
	}
	check(vatwork.ClientConfig{Nodes: node, Listen: "127.0.0.1:0", Advertise: "127.0.0.1:7100"}, "picks a free one")
	check(vatwork.ClientConfig{Nodes: node, Advertise: "127.0.0.1:7100"}, "needs ClientConfig.Listen")
	check(vatwork.ClientConfig{Data: t.TempDir(), Listen: "127.0.0.1:0"}, "needs ClientConfig.Nodes")
}

// TestCorrectedAddress restarts an unreachable worker with a working address. Callers don't avoid it for good.
func TestCorrectedAddress(t *testing.T) {
	longtests.Slow(t)
	longtests.Extra(t)
	simulate(t, func(t *testing.T, w *world) {
		x, user := w.hire("x", behindNAT), w.Dial("user")
		w.pick(user)
		must(0, x.Close())
		x = w.hire("x", listening)
		held, _ := w.pick(user)
		time.Sleep(80 * time.Second)
		if fresh, _ := w.pick(user); !isDirect(user, fresh, x) || !isDirect(user, held, x) {
			t.Errorf("direct: a new reference %v, a held one %v", isDirect(user, fresh, x), isDirect(user, held, x))
		}
	})
}

// TestDeadWorkerIsRarelyDialed holds a proxied reference to a worker that has exited.
func TestDeadWorkerIsRarelyDialed(t *testing.T) {
	longtests.Extra(t)
	longtests.Slow(t)
	simulate(t, func(t *testing.T, w *world) {
		x, user := w.hire("x", behindNAT), w.Dial("user")
		ref, _ := w.pick(user)
		defer ref.Release()
		must(0, x.Close())
		if _, err := ref.Work(w.ctx, 0); err == nil {
			t.Error("a closed worker has answered")
		}
		dialing := 0
		for range 240 {
			time.Sleep(time.Second)
			for _, s := range user.Vat().Sessions() {
				if s.Peer == x.Vat().ID() {
					dialing++
				}
			}
		}
		if dialing > 6 {
			t.Errorf("the caller was dialing for %d seconds of 240", dialing)
		}
	})
}
