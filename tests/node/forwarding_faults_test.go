package node

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/party"
	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
)

// failOnWrite fails a test with everything that is written to it.
type failOnWrite struct{ t *testing.T }

func (w failOnWrite) Write(line []byte) (int, error) {
	w.t.Errorf("logged: %s", line)
	return len(line), nil
}

// TestForwardingWithoutRoute passes a guest's calls on to a node that the guest may be unable to reach. They take no longer
// than their methods, cause no warnings, and reveal no internal details.
func TestForwardingWithoutRoute(t *testing.T) {
	longtests.Slow(t)
	for _, obstacle := range []string{"none", "RefuseIntroduced", "firewall"} {
		t.Run(obstacle, func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				set := func(c *vatwork.Config) {
					c.RefuseIntroduced = obstacle == "RefuseIntroduced"
					c.Logger = slog.New(slog.NewTextHandler(failOnWrite{t}, &slog.HandlerOptions{Level: slog.LevelWarn}))
				}
				carol, bob := sim.Start("carol", set), sim.Start("bob", set)
				if obstacle == "firewall" {
					sim.PartitionOneWay("test", "carol")
				}
				slow := party.CapBarFunc(func(ctx context.Context, text string) (string, error) {
					d, err := time.ParseDuration(text)
					if err != nil {
						return "", errcode.Private(errors.New("secret"))
					}
					vat.Go(ctx)
					return "", sleep(ctx, d)
				})
				if err := vatwork.Publish(t.Context(), carol, "carol", slow); err != nil {
					t.Fatal(err)
				}
				publish(t, bob, "bob", party.BobAPIFunc(func(context.Context) (party.CapBla, error) {
					return vatwork.Find[party.CapBla](bob, "carol"), nil
				}))
				x := party.CapBar(vatwork.Find[party.BobAPI](dialAsGuest(t, bob), "bob").Foo(t.Context()))
				call := func(text string) error {
					_, err := x.Creek(t.Context(), text)
					return err
				}
				for _, d := range []time.Duration{0, time.Second, 0, 2 * time.Minute, 0} {
					began := time.Now()
					if err, took := call(d.String()), time.Since(began); err != nil || took > d+500*time.Millisecond {
						t.Errorf("a method of %v took %v: %v", d, took, err)
					}
					if err := call("fail"); err == nil || strings.Contains(err.Error(), "secret") {
						t.Errorf("a method that fails = %v, want an error without details", err)
					}
				}
			})
		})
	}
}
