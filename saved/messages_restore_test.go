//go:build unix

package saved_test

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/internal/testutil/walletapi"
	. "github.com/vatwork/vatwork/saved"
)

// A restoreTest has a sender in the store under test, and a receiver in a file. Their data outlasts simulations, each of which has a
// clock of its own.
type restoreTest struct {
	folder string
	log    fixture.Log // of the receiver
	cents  int64       // that the receiver has
}

var tills = Declare[walletapi.Wallet, walletapi.Funds]("till")

// run starts the nodes, and pays the till. Without the receiver, the payment stays in the outbox.
func (r *restoreTest) run(d *depot, cents int64, hasReceiver bool) {
	start := func(name string) *vatwork.Node {
		return d.sim.Start(name, func(c *vatwork.Config) { c.Data, c.Join = filepath.Join(r.folder, name), c.Join[:0] })
	}
	host := start("host")
	defer host.Close()
	d.check(d.serve(d.Context(), host))
	credit := "credit" + strings.Repeat("!", int(cents)) // A stored message names its script.
	for i := range 200 {
		d.scripts.Store("credit"+strings.Repeat("!", i), func(ctx context.Context, p *purse) error { return p.add(ctx, int64(i)) })
	}
	d.in("ada", func(ctx context.Context, _ *purse) error {
		return StartWrite(ctx, Send(func(ctx context.Context) error { return tills.At(Node(ctx), "all").Run(ctx, credit) }))
	})
	if !hasReceiver {
		return
	}
	receiver := d.sim.Start("receiver", joining(host.Member().GossipAddr()), func(c *vatwork.Config) { c.Data = filepath.Join(r.folder, "receiver") })
	defer receiver.Close()
	o := ServeOptions{Logger: slog.New(slog.NewTextHandler(&r.log, nil))}
	fixture.Must(Serve(d.Context(), receiver, o, Implement(tills, walletapi.WalletMethods, d.open)))
	time.Sleep(8 * time.Second)
	r.cents = fixture.Must(tills.At(receiver, "all").Read(d.Context())).Cents
}

// backUp returns a function that restores the sender's store.
func (r *restoreTest) backUp(d *depot) func(*depot) {
	if d.pool != nil {
		fixture.Must(d.pool.Exec(`DROP TABLE IF EXISTS backup; CREATE TABLE backup AS TABLE vatwork_entries`))
		return func(d *depot) {
			fixture.Must(d.pool.Exec(`TRUNCATE vatwork_entries; INSERT INTO vatwork_entries TABLE backup`))
		}
	}
	path := filepath.Join(r.folder, "host", "objects.db")
	content := fixture.Must(os.ReadFile(path))
	return func(d *depot) { d.check(os.WriteFile(path, content, 0o600)) }
}

// TestRestoredSender restores a sender whose clock is behind, with a message in its outbox that was delivered since.
func TestRestoredSender(t *testing.T) {
	for name, tt := range map[string]struct {
		laterRuns    int
		restarts     bool // before its new message is delivered
		isLost, logs bool
	}{
		"recent backup":  {laterRuns: 1, restarts: true},
		"old backup":     {laterRuns: 9, logs: true},
		"nobody can say": {laterRuns: 9, restarts: true, isLost: true, logs: true},
	} {
		t.Run(name, func(t *testing.T) {
			if tt.laterRuns > 1 {
				longtests.Extra(t)
			}
			onStores(t, []string{"file"}, func(t *testing.T, run func(func(*depot))) {
				r := &restoreTest{folder: fixture.ShortDir(t)}
				var restore func(*depot)
				run(func(d *depot) {
					r.run(d, 1, false)
					restore = r.backUp(d)
					for range tt.laterRuns {
						time.Sleep(time.Hour)
						r.run(d, 10, true)
					}
				})
				want := r.cents + 100
				run(func(d *depot) {
					restore(d)
					time.Sleep(10 * time.Minute)
					if r.run(d, 100, !tt.restarts); tt.restarts {
						time.Sleep(24 * time.Hour)
						r.run(d, 0, true)
					}
				})
				if tt.isLost {
					want -= 100
				}
				if r.cents != want || r.cents%10 != 1 || strings.Contains(r.log.String(), "a message is skipped") != tt.logs {
					t.Errorf("the receiver has %d cents, want %d. Its log:\n%s", r.cents, want, r.log.String())
				}
			})
		})
	}
}
