package workers

import (
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/vat/kernel"
)

func TestRegistration(t *testing.T) {
	longtests.Slow(t)
	for name, set := range map[string][]option{"plain": nil, "listening": {listening}, "behind a NAT": {behindNAT}} {
		t.Run(name, func(t *testing.T) {
			if name != "listening" {
				longtests.Extra(t)
			}
			simulate(t, func(t *testing.T, w *world) {
				x, _, user := w.hire("x", set...), w.hire("y", set...), w.Dial("user")
				check := func(after string, wait time.Duration, want string) {
					time.Sleep(wait)
					if got := w.round(user, 4); got != want {
						t.Errorf("after %s: picked %s, want %s", after, got, want)
					}
				}
				check("the start", 0, "x x y y")
				kernel.Of(x.Vat()).Abort()
				check("a worker's end", time.Second, "y y y y")
				x.Close()
				w.hire("x", set...)
				check("its restart", 0, "x x y y")
				for _, node := range nodes {
					var err error
					if took := timed(func() { err = w.Node(node).Close() }); err != nil || took > 5*time.Second {
						t.Errorf("%s has stopped after %v: %v", node, took, err)
					}
					w.Restart(node)
					check("a stop of "+node, 10*time.Second, "x x y y")
				}
				host, _, _ := w.roles()
				w.Kill(w.Node(host))
				check("a crash", 30*time.Second, "x x y y")
				w.Partition("x")
				check("a partition", 70*time.Second, "y y y y")
				w.Heal()
				check("three idle minutes", 3*time.Minute, "x x y y")
			})
		})
	}
}

func TestRegistrationInChaos(t *testing.T) {
	longtests.Extra(t)
	simulate(t, func(t *testing.T, w *world) {
		w.hire("x", listening)
		w.hire("y", behindNAT)
		w.hire("z")
		w.Chaos(25 * time.Second)
		time.Sleep(40 * time.Second)
		if got := w.round(w.Dial("user"), 6); got != "x x y y z z" {
			t.Errorf("picked %s", got)
		}
	})
}
