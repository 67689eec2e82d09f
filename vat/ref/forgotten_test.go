package ref_test

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/oldpeer"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

// TestForgottenCalls cancels calls that wait for a busy object. The peer asks that they begin all the same, like the C++ library before
// version 1.0. The calls run in order, with a context that has ended.
func TestForgottenCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		goOn := make(chan struct{})
		var mu sync.Mutex
		var ran []string
		busy := func(ctx context.Context, name string) (string, error) {
			mu.Lock()
			ran = append(ran, name)
			mu.Unlock()
			if name == "first" {
				<-goOn
			} else if ctx.Err() == nil {
				t.Errorf("the context of call %s has not ended", name)
			}
			return "", nil
		}
		x := startForgetful(t, vat.Config{Offer: newShop(&shop{greet: busy})})
		startGreet(t.Context(), x, "first")
		ctx, cancel := context.WithCancel(t.Context())
		startGreet(ctx, x, "second")
		startGreet(ctx, x, "third")
		cancel()
		time.Sleep(time.Second) // of fake time: the first method blocks the goroutine that reads the connection until another one takes over
		close(goOn)
		synctest.Wait()
		mu.Lock()
		defer mu.Unlock()
		if len(ran) != 3 || ran[1] != "second" || ran[2] != "third" {
			t.Errorf("ran %q, want first, second and third", ran)
		}
	})
}

// TestForgottenDuringRestart cancels a call while an actor restarts. It runs on the next instance.
func TestForgottenDuringRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ran, restart, instances := make(chan error, 1), make(chan struct{}), 0
		x := startForgetful(t, vat.Config{Logger: slog.New(slog.DiscardHandler), OfferBy: func(v *vat.Vat) (ref.Object, error) {
			return vat.Spawn[anyShop](v, methodsOf, func() *shop {
				if instances++; instances > 1 {
					<-restart
				}
				return &shop{greet: func(ctx context.Context, name string) (string, error) {
					if name == "panic" {
						vat.Go(ctx) // Otherwise later calls wait in the queue.
						panic(name)
					}
					ran <- ctx.Err()
					return "", nil
				}}
			})
		}})
		startGreet(t.Context(), x, "panic")
		time.Sleep(time.Minute) // until the actor restarts
		ctx, cancel := context.WithCancel(t.Context())
		startGreet(ctx, x, "")
		cancel()
		time.Sleep(time.Second) // as above
		close(restart)
		synctest.Wait()
		select {
		case err := <-ran:
			if err == nil {
				t.Error("the context of the method has not ended")
			}
		default:
			t.Error("the method did not run")
		}
	})
}

// startForgetful starts a vat, and returns a reference of a peer that finishes calls like the C++ library before version 1.0.
func startForgetful(t *testing.T, cfg vat.Config) ref.Ref {
	memory := transport.NewMemory()
	server := startIn(t, memory, "server", cfg)
	n, err := memory.Vat("client", transport.Config{Wrap: func(c transport.Conn) transport.Conn { return oldpeer.Conn{Conn: c} }})
	if err != nil {
		t.Fatal(err)
	}
	client, err := vat.New(vat.Config{Network: n, Directory: memory})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { kernel.Of(client).Abort() })
	return vat.Bootstrap[anyShop](t.Context(), client, server.ID()).Ref
}

// startGreet makes a call, and waits until it has arrived.
func startGreet(ctx context.Context, x ref.Ref, name string) {
	c := ref.Begin(ctx, x, greet, one, len(name))
	c.Params().SetText(0, name)
	c.Start()
	go func() { c.Wait(); c.End() }()
	synctest.Wait()
}
