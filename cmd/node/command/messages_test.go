//go:build unix

package command

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/walletapi"
	"github.com/vatwork/vatwork/saved"
)

// TestStuckMessages lists, retries and drops a message that keeps failing, and messages to a misspelled kind.
func TestStuckMessages(t *testing.T) {
	v := newVillage(t)
	node, err := vatwork.Start(t.Context(), vatwork.Config{Name: "bank", Data: v.data("bank"), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	script := func(ctx context.Context, a *walletapi.Account, text string) error {
		if text == "fail" {
			return errors.New("the bank says no\x1b[2J")
		}
		return saved.Write(ctx, saved.Send(func(ctx context.Context) error {
			b, typo := a.At("wallet/b"), a.At("walet/b")
			return errors.Join(b.Run(ctx, "fail"), b.Refund(ctx, 5), typo.Refund(ctx, 1), typo.Refund(ctx, 1))
		}))
	}
	if _, err := saved.Serve(t.Context(), node, saved.ServeOptions{}, walletapi.Kind(node, "wallet", script)); err != nil {
		t.Fatal(err)
	}
	if err := walletapi.At(node, "wallet/a").Run(t.Context(), "send"); err != nil {
		t.Fatal(err)
	}
	var stuck []struct {
		From, To, ID, Method, State, LastError string
		Queued, Failures                       int
	}
	await := func(is func() bool, args ...string) {
		t.Helper()
		for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
			stuck = nil
			v.ask(&stuck, "bank", append([]string{"saved", "messages"}, args...)...)
			if is() {
				return
			}
			if time.Since(began) > time.Minute {
				t.Fatalf("the stuck messages are %+v", stuck)
			}
		}
	}
	await(func() bool { return len(stuck) == 1 && stuck[0].Failures >= 12 }, "wallet/b", "--retry") // By itself, that takes half an hour.
	await(func() bool {
		return len(stuck) == 2 && stuck[0].State == "failing" && stuck[1].State == "waiting" && stuck[1].LastError != ""
	})
	failing, waiting := stuck[0], stuck[1]
	if failing.From != "wallet/a" || failing.To != "wallet/b" || failing.Method != "Wallet.run" || failing.Queued != 2 || waiting.To != "walet/b" {
		t.Errorf("the stuck messages are %+v", stuck)
	}
	out, _ := v.try("bank", "saved", "messages")
	t.Log(out)
	if strings.Contains(out, "\x1b") || !strings.Contains(out, "the bank says no") {
		t.Errorf("the table is %q", out)
	}
	v.want(exitOK, "1 more messages", "bank", "saved", "messages", "--limit", "1")
	v.want(exitNotFound, "the kinds are: wallet", "bank", "saved", "messages", "purse")
	v.want(exitFailed, "is not the next one", "bank", "saved", "drop-message", "wallet/b", failing.ID)
	v.want(exitOK, "dropped messages: 1", "bank", "saved", "drop-message", "wallet/a", failing.ID)
	v.want(exitOK, "dropped messages: 2", "bank", "saved", "drop-message", "wallet/a", waiting.ID, "--and-later")
	await(func() bool { return len(stuck) == 0 })
	if f, err := walletapi.At(node, "wallet/b").Read(t.Context()); f.Cents != 5 {
		t.Errorf("after the drop, the receiver has %+v, %v, want the next message's 5 cents", f, err)
	}
}

// TestDropManyMessages counts, retries and drops the messages of one method, which hold up those of another.
func TestDropManyMessages(t *testing.T) {
	v := newVillage(t)
	node, err := vatwork.Start(t.Context(), vatwork.Config{Name: "bank", Data: v.data("bank"), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	script := func(ctx context.Context, a *walletapi.Account, text string) error {
		if text == "fail" {
			return errors.New("a bug")
		}
		return saved.Write(ctx, saved.Send(func(ctx context.Context) (err error) {
			for _, key := range []string{"b", "c", "b"} {
				err = errors.Join(err, a.At("wallet/"+key).Run(ctx, "fail"), a.At("wallet/"+key).Refund(ctx, 5))
			}
			return err
		}))
	}
	if _, err := saved.Serve(t.Context(), node, saved.ServeOptions{}, walletapi.Kind(node, "wallet", script)); err != nil {
		t.Fatal(err)
	}
	if err := walletapi.At(node, "wallet/a").Run(t.Context(), "send"); err != nil {
		t.Fatal(err)
	}
	if out, _ := v.try("bank", "saved", "messages"); !strings.HasPrefix(out, "undelivered messages: 6\n") || !strings.Contains(out, "Wallet.refund  3") {
		t.Errorf("the summary is %q", out)
	}
	v.want(exitOK, "retrying messages: 2", "bank", "saved", "messages", "--to", "wallet/b", "--method", "run", "--retry")
	v.want(exitUsage, "want a sender and an ID", "bank", "saved", "drop-message", "wallet/a")
	v.want(exitUsage, "is empty", "bank", "saved", "drop-message", "wallet/", "--all")
	v.want(exitOK, "undelivered messages: 0", "bank", "saved", "drop-message", "wallet/b", "--all")
	v.want(exitOK, "no message matches", "bank", "saved", "drop-message", "wallet", "--method", "Wallet.rnu")
	v.want(exitOK, "undelivered messages: 3", "bank", "saved", "drop-message", "wallet", "--method", "Wallet.run", "--dry-run")
	v.want(exitOK, "dropped messages: 3", "bank", "saved", "drop-message", "wallet", "--method", "Wallet.run")
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		f, err := walletapi.At(node, "wallet/b").Read(t.Context())
		if f.Cents == 10 {
			break
		} else if time.Since(began) > time.Minute {
			t.Fatalf("after the drop, the receiver has %+v, %v, want 10 cents", f, err)
		}
	}
}
