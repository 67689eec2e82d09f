package relay_test

import (
	"context"
	"testing"
	"testing/synctest"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/testutil/walletapi"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/gocapnp"
	"github.com/vatwork/vatwork/vat/internal/turns"
	"github.com/vatwork/vatwork/vat/kernel"
)

// A tally counts its calls of Run, and has the length of the last argument as its cents.
type tally struct {
	walletapi.WalletServer
	funds walletapi.Funds
}

func (x *tally) Run(_ context.Context, text string) error {
	x.funds.Received, x.funds.Cents = x.funds.Received+1, int64(len(text))
	return nil
}

func (x *tally) Read(context.Context) (walletapi.Funds, error) { return x.funds, nil }

// A key has a tally behind two relays, like a durable object.
type key struct{ caller, host *kernel.Relay }

func newKey(v *vat.Vat) key {
	k := key{kernel.Of(v).Relays.NewDurable(kernel.DurableConfig{}), kernel.Of(v).Relays.NewDurable(kernel.DurableConfig{})}
	object := walletapi.NewWallet(new(tally))
	defer object.Release()
	k.host.Connect(object.Ref)
	k.caller.Connect(k.host.Ref())
	return k
}

// keep returns a reference that has found its shortcut, and has sent one message.
func keep(t *testing.T, r *kernel.Relay) walletapi.Wallet {
	x := walletapi.Wallet{Ref: r.Ref()}
	sendByLoop(t, x)
	synctest.Wait()
	return x
}

func sendByLoop(t *testing.T, to walletapi.Wallet) {
	if err := to.Run(vat.OneWay(t.Context()), string(make([]byte, 2<<10))); err != nil {
		t.Error(err)
	}
}

func startRead(t *testing.T, x walletapi.Wallet) <-chan int64 {
	result := make(chan int64, 1)
	go func() {
		funds, err := x.Read(t.Context())
		if err != nil {
			t.Error(err)
		}
		result <- funds.Received
	}()
	synctest.Wait()
	return result
}

// withVat runs a test in virtual time. blockLoop keeps the vat's loop busy until its result is called.
func withVat(t *testing.T, test func(t *testing.T, v *vat.Vat, blockLoop func() (unblock func()))) {
	if !engine.HasFastPath() {
		t.Skip("all calls take the loop")
	}
	synctest.Test(t, func(t *testing.T) {
		v, err := vat.New(vat.Config{})
		if err != nil {
			t.Fatal(err)
		}
		defer kernel.Of(v).Abort()
		client := kernel.As[capnp.Client](v, newKey(v).caller.RefIfUsed())
		defer client.Release()
		test(t, v, func() func() {
			end := make(chan struct{})
			go gocapnp.EngineOf(client).Loop.Do(turns.Func(func() { <-end }))
			synctest.Wait()
			return func() { close(end); synctest.Wait() }
		})
	})
}

// TestShortcutOvertakesNoMessage reads and sends on kept references while the loop has another reference's message.
func TestShortcutOvertakesNoMessage(t *testing.T) {
	withVat(t, func(t *testing.T, v *vat.Vat, blockLoop func() func()) {
		for i := range 4 {
			k := newKey(v)
			both := []*kernel.Relay{k.caller, k.host}
			first, reader, sender := keep(t, both[i%2]), keep(t, both[i/2]), keep(t, both[i/2])
			unblock := blockLoop()
			sendByLoop(t, first)
			read := startRead(t, reader)
			go func() {
				if err := sender.Run(vat.OneWay(t.Context()), "x"); err != nil {
					t.Error(err)
				}
			}()
			synctest.Wait()
			unblock()
			if got := <-read; got != 4 {
				t.Errorf("case %d: the read comes after %d messages, want 4", i, got)
			}
			if got, err := reader.Read(t.Context()); err != nil || got.Cents != 1 {
				t.Errorf("case %d: the last message has %d bytes (error: %v), want 1", i, got.Cents, err)
			}
		}
	})
}

// TestKeptReferenceTakesNoTurn uses kept references while the loop has only a blocking call for their key, and a message for another.
func TestKeptReferenceTakesNoTurn(t *testing.T) {
	withVat(t, func(t *testing.T, v *vat.Vat, blockLoop func() func()) {
		k := newKey(v)
		kept, neighbor := []walletapi.Wallet{keep(t, k.caller), keep(t, k.host)}, keep(t, newKey(v).caller)
		defer blockLoop()()
		sendByLoop(t, neighbor)
		startRead(t, walletapi.Wallet{Ref: k.caller.Ref()})
		for _, x := range kept {
			if len(startRead(t, x)) == 0 {
				t.Fatal("a read waits for the loop")
			}
			if err := x.Run(vat.OneWay(t.Context()), ""); err != nil { // If this waited, synctest would report a deadlock.
				t.Error(err)
			}
		}
	})
}
