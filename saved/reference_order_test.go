package saved_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/walletapi"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

var tallies = saved.Declare[walletapi.Wallet, walletapi.Funds]("tally")

// A tally counts its calls of Run in memory.
type tally struct {
	walletapi.WalletServer
	count int64
}

func (x *tally) Run(context.Context, string) error { x.count++; return nil }

func (x *tally) Read(context.Context) (walletapi.Funds, error) {
	return walletapi.Funds{Received: x.count}, nil
}

func serveTallies(t testing.TB) *vatwork.Node {
	node := nodetest.New(t).Start("node")
	open := func(context.Context, walletapi.Funds) (walletapi.WalletServer, error) { return new(tally), nil }
	if _, err := saved.Serve(t.Context(), node, saved.ServeOptions{}, saved.Implement(tallies, walletapi.WalletMethods, open)); err != nil {
		t.Fatal(err)
	}
	return node
}

// A keeper passes on the reference that it gets.
type keeper struct {
	walletapi.WalletServer
	kept chan walletapi.Wallet
}

func (k keeper) Befriend(_ context.Context, other walletapi.Wallet) error {
	k.kept <- other
	return nil
}

// TestReferencesToOneKeyKeepOrder sends one-way messages on one reference, and reads on another, which skips the event loop if it
// may. Each read sees all of its goroutine's messages. The other goroutines keep the loop busy.
func TestReferencesToOneKeyKeepOrder(t *testing.T) {
	ctx, node := t.Context(), serveTallies(t)
	at := func(key string) walletapi.Wallet { return tallies.At(node, key) }
	lookUp := func(key string) walletapi.Wallet {
		x, err := saved.Lookup[walletapi.Wallet](ctx, node, tallies.Name(), key)
		if err != nil {
			t.Error(err)
		}
		return x
	}
	passed := func(key string) walletapi.Wallet {
		k := keeper{kept: make(chan walletapi.Wallet, 1)}
		if err := walletapi.NewWallet(k).Befriend(ctx, at(key)); err != nil {
			t.Error(err)
			return walletapi.Wallet{}
		}
		return <-k.kept
	}
	large := strings.Repeat("x", 8<<10) // too large for the shortcut
	for name, tt := range map[string]struct {
		sender, reader func(key string) walletapi.Wallet
		keepsSender    bool
		text           string
	}{
		"new At, At":          {sender: at, reader: at},
		"new At, Lookup":      {sender: at, reader: lookUp},
		"new At, passed":      {sender: at, reader: passed},
		"new Lookup, At":      {sender: lookUp, reader: at},
		"large on At, At":     {sender: at, reader: at, keepsSender: true, text: large},
		"large on passed, At": {sender: passed, reader: at, keepsSender: true, text: large},
	} {
		t.Run(name, func(t *testing.T) {
			var all sync.WaitGroup
			for i := range 8 {
				all.Go(func() {
					key := fmt.Sprint(name, i)
					if _, err := at(key).Read(ctx); err != nil { // Until At has connected, its calls wait, and those of Lookup don't.
						t.Error(err)
					}
					sender, reader := tt.sender(key), tt.reader(key)
					for sent := range int64(300) {
						if !tt.keepsSender {
							sender.Release()
							sender = tt.sender(key)
						}
						if err := sender.Run(vat.OneWay(ctx), tt.text); err != nil {
							t.Error(err)
						}
						if got, err := reader.Read(ctx); err != nil || got.Received != sent+1 {
							t.Errorf("Read() = %d, %v after %d messages", got.Received, err, sent+1)
							return
						}
					}
				})
			}
			all.Wait()
		})
	}
}
