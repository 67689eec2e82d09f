package nodetest_test

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"regexp"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/walletapi"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
)

// A debtor sets a reminder, and sends a message to another debtor. Both fail until the time that their name gives.
type debtor struct{ walletapi.WalletServer }

func (debtor) Pay(ctx context.Context, to string, _ int64) error {
	return saved.Write(ctx, saved.Reminder(saved.Key(ctx), saved.Now(ctx)),
		saved.Send(func(ctx context.Context) error { return walletapi.At(saved.Node(ctx), to).Run(ctx, saved.Key(ctx)) }))
}

func (d debtor) OnReminder(ctx context.Context, name string) error { return d.Run(ctx, name) }

func (debtor) Run(ctx context.Context, name string) error {
	if limit, _ := time.ParseDuration(name); saved.Now(ctx).Sub(saved.Due(ctx)) < limit {
		return errors.New("the bank is closed")
	}
	return nil
}

func (debtor) Refund(ctx context.Context, _ int64) error { return saved.Remove(ctx) }

// leaveFailures passes. Of its reminders and messages, some fail to the end, and the others recover or are removed.
func leaveFailures(t *testing.T, sim *nodetest.Simulation) {
	debtors := saved.Declare[walletapi.Wallet, walletapi.Funds]("debtor")
	open := func(context.Context, walletapi.Funds) (walletapi.WalletServer, error) { return debtor{}, nil }
	sim.Deploy("a", func(ctx context.Context, node *vatwork.Node) error {
		_, err := saved.Serve(ctx, node, saved.ServeOptions{}, saved.Implement(debtors, walletapi.WalletMethods, open))
		return err
	})
	for key, to := range map[string]string{"1h": "debtor/x", "2h": "debtor/x", "3s": "debtor/x", "3h": "misspelled/x"} {
		if err := debtors.At(sim.Node("a"), key).Pay(t.Context(), to, 0); err != nil {
			t.Fatal(err)
		}
	}
	time.Sleep(time.Minute)
	if err := debtors.At(sim.Node("a"), "3h").Refund(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	sim.Restart("a")
	time.Sleep(10 * time.Second)
}

func TestFailuresAtEnd(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestFailing$")
	cmd.Env = append(os.Environ(), "FAILURE=failures")
	out, err := cmd.CombinedOutput()
	want := regexp.MustCompile(`still failing:
    2 x message Wallet.run to the kind debtor: from debtor/[12]h to debtor/x \(failures: \d+\): .*the bank is closed
    1 x message Wallet.run to the kind misspelled: from debtor/3h to misspelled/x \(failures: 0\): .*misspelled.*
    2 x reminder of the kind debtor: "[12]h" of debtor/[12]h \(failures: \d+\): .*the bank is closed
PASS`)
	if err != nil || !want.Match(out) {
		t.Errorf("want a pass that matches %s, got %v:\n%s", want, err, out)
	}
}
