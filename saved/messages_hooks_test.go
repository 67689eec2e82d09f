package saved_test

import (
	"context"
	"crypto/rand"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/internal/testutil/walletapi"
	"github.com/vatwork/vatwork/nodetest"
	. "github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// keyHook gives each call on a wallet a new idempotency key.
func keyHook(ctx context.Context, call vat.ClientCall) (context.Context, func(error)) {
	if strings.HasSuffix(call.Method.InterfaceName, "Wallet") {
		ctx = vat.WithIdempotencyKey(ctx, rand.Text())
	}
	return ctx, nil
}

// tenantInterceptor passes on a context that has only its own metadata.
func tenantInterceptor(_ context.Context, _ vat.ClientCall, next func(context.Context) error) error {
	return next(vat.WithMetadata(context.Background(), "tenant", "7"))
}

// TestHooksSeeMessageOnce has a message fail twice on a node with a hook, an interceptor or both. They see it only when it is
// recorded, and the receiver gets their metadata.
func TestHooksSeeMessageOnce(t *testing.T) {
	for _, has := range []string{"hook", "interceptor", "hook and interceptor"} {
		t.Run(has, func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				var seen, ended, runs atomic.Int64
				p := newPost(t, sim, scripts{"flaky": func(ctx context.Context, w *wallet) error {
					if runs.Add(1) < 3 || vat.Metadata(ctx)["tenant"] != "7" {
						return errors.New("not yet")
					}
					return addCent(ctx, w)
				}})
				p.deploy("one", "shared", func(c *vatwork.Config) {
					if strings.Contains(has, "hook") {
						c.CallHooks = append(c.CallHooks, func(ctx context.Context, _ vat.ClientCall) (context.Context, func(error)) {
							seen.Add(1)
							return vat.WithMetadata(ctx, "tenant", "7"), func(error) { ended.Add(1) }
						})
					}
					if strings.Contains(has, "interceptor") {
						c.ClientInterceptors = append(c.ClientInterceptors, func(ctx context.Context, call vat.ClientCall, next func(context.Context) error) error {
							seen.Add(1)
							defer ended.Add(1)
							return tenantInterceptor(ctx, call, next)
						})
					}
				})
				p.check(p.tell("shared/a", "shared/b", "flaky", 1))
				p.awaitDelivery(time.Minute)
				p.wantCents("shared/b", 1)
				if want := int64(1 + strings.Count(has, "and")); seen.Load() != want || ended.Load() != want || runs.Load() != 3 {
					t.Errorf("the message was seen %d times and ended %d times, want %d; it ran %d times", seen.Load(), ended.Load(), want, runs.Load())
				}
			})
		})
	}
}

// TestInterceptorRefusesMessage has an interceptor make a call of its own, and refuse a message. That fails the write, even
// though the program ignores the error.
func TestInterceptorRefusesMessage(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		p := newPost(t, sim, scripts{})
		p.deploy("one", "shared", func(c *vatwork.Config) {
			c.ClientInterceptors = append(c.ClientInterceptors, func(ctx context.Context, call vat.ClientCall, next func(context.Context) error) error {
				if call.Method.MethodName != "refund" {
					return next(ctx)
				}
				_, err := walletapi.At(sim.Node("one"), "shared/policy").Read(ctx)
				return errors.Join(err, errors.New("the policy says no"))
			})
		})
		err := p.in("shared/a", func(ctx context.Context, w *wallet) error {
			return Write(ctx, Recipe(walletapi.Funds{Cents: -1}), Send(func(ctx context.Context) error {
				_ = w.At("shared/b").Refund(ctx, 1)
				return nil
			}))
		})
		if err == nil || !strings.HasSuffix(err.Error(), "Wallet.refund: the policy says no") {
			t.Errorf("the write returns %v", err)
		}
		p.awaitDelivery(0)
		p.wantCents("shared/a", 0)
		p.wantCents("shared/b", 0)
	})
}

// TestHooksAddLargeMetadata has a hook or an interceptor add more metadata than a sender may set itself. A message gets nearly
// as much as a call. Beyond that its write fails, because it could never be delivered.
func TestHooksAddLargeMetadata(t *testing.T) {
	var token string
	add := func(ctx context.Context, call vat.ClientCall) context.Context {
		if call.Method.MethodName != "credit" {
			return ctx
		}
		return vat.WithMetadata(ctx, "token", token)
	}
	for _, set := range []func(*vatwork.Config){
		func(c *vatwork.Config) {
			c.CallHooks = append(c.CallHooks, func(ctx context.Context, call vat.ClientCall) (context.Context, func(error)) {
				return add(ctx, call), nil
			})
		},
		func(c *vatwork.Config) {
			c.ClientInterceptors = append(c.ClientInterceptors, func(ctx context.Context, call vat.ClientCall, next func(context.Context) error) error {
				return next(add(ctx, call))
			})
		},
	} {
		nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
			p := newPost(t, sim, nil)
			p.deploy("one", "shared", set)
			token = strings.Repeat("x", 7900)
			p.check(p.at("shared/a").Pay(p.Context(), "shared/b", 1))
			token = strings.Repeat("x", 8000)
			if err := p.at("shared/a").Pay(p.Context(), "shared/b", 1); !errors.Is(err, LimitExceeded) {
				t.Errorf("with a token that is too large, the write returns %v", err)
			}
			p.awaitDelivery(0)
			p.wantCents("shared/b", 1)
		})
	}
}

// TestHooksForEarlierRelease delivers a message whose sender hasn't run hooks. Those of the receiver's node add their metadata,
// and their key doesn't make it run twice.
func TestHooksForEarlierRelease(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		p := newPost(t, sim, scripts{"": func(ctx context.Context, w *wallet) error {
			if vat.Metadata(ctx)["tenant"] != "7" {
				return errors.New("no tenant")
			}
			return addCent(ctx, w)
		}})
		p.deploy("one", "shared", func(c *vatwork.Config) {
			c.CallHooks = []vat.CallHook{keyHook, func(ctx context.Context, _ vat.ClientCall) (context.Context, func(error)) {
				return vat.WithMetadata(ctx, "tenant", "7"), nil
			}}
		})
		run := walletapi.WalletMethods(nil, nil)[4].Method
		body, err := ref.Marshal(&storeapi.Message{Sender: "a", Kind: "shared", Key: "b", InterfaceID: run.InterfaceID, Ordinal: run.MethodID, Params: make([]byte, 8)})
		p.check(err)
		for range 2 {
			result, err := p.host("one").Deliver(p.Context(), "shared", "b", "old", 0, []storeapi.Envelope{{Number: 1, Message: body}})
			if result.Count != 1 {
				t.Errorf("Deliver() = %+v, %v", result, err)
			}
		}
		p.wantCents("shared/b", 1)
	})
}

// TestSendRefusesKey gives a message a key in each way. The write fails, unless the key is the random one of an interceptor's RetryWithKey.
func TestSendRefusesKey(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		p := newPost(t, sim, scripts{})
		p.deploy("one", "shared", func(c *vatwork.Config) {
			c.ClientInterceptors = append(c.ClientInterceptors, func(ctx context.Context, _ vat.ClientCall, next func(context.Context) error) error {
				switch Key(ctx) {
				case "interceptor":
					return next(vat.WithIdempotencyKey(ctx, "k"))
				case "retrying":
					return vat.RetryWithKey(ctx, next)
				}
				return next(ctx)
			})
		})
		for _, sender := range []string{"function", "write", "interceptor", "retrying"} {
			keyIn := func(ctx context.Context, place string) context.Context {
				if sender != place {
					return ctx
				}
				return vat.WithIdempotencyKey(ctx, "k")
			}
			err := p.in("shared/"+sender, func(ctx context.Context, w *wallet) error {
				return Write(keyIn(ctx, "write"), Recipe(walletapi.Funds{Cents: -1}), Send(func(ctx context.Context) error {
					return w.At("shared/shop").Refund(keyIn(ctx, "function"), 1)
				}))
			})
			if sender == "retrying" {
				p.check(err)
			} else if p.wantCents("shared/"+sender, 0); !errors.Is(err, InvalidArgument) || !strings.Contains(err.Error(), "give the key to the call") {
				t.Errorf("%s: the write = %v", sender, err)
			}
		}
		p.awaitDelivery(0)
		p.wantCents("shared/shop", 1)
	})
}

// TestStoredMessagesKeepKeys delivers messages with idempotency keys, as earlier releases have stored them. Some keys repeat.
func TestStoredMessagesKeepKeys(t *testing.T) {
	atPost(t, func(p *post) {
		var runs atomic.Int64
		p.scripts[""] = func(ctx context.Context, w *wallet) error {
			if runs.Add(1) < 3 {
				return errors.New("not yet")
			}
			return addCent(ctx, w)
		}
		run, number := walletapi.WalletMethods(nil, nil)[4].Method, uint64(0)
		deliver := func(key string, want int64) {
			t.Helper()
			body, err := ref.Marshal(&storeapi.Message{
				Sender: "a", Kind: "shared", Key: "b", InterfaceID: run.InterfaceID, Ordinal: run.MethodID, Params: make([]byte, 8),
				Metadata: []string{capability.IdempotencyHeader, key}, HasPassedHooks: true,
			})
			p.check(err)
			number++
			_, err = p.host("one").Deliver(p.Context(), "shared", "b", "old", 0, []storeapi.Envelope{{Number: number, Message: body}})
			p.check(err)
			p.wantCents("shared/b", want)
		}
		if p.at("shared/b").Run(vat.WithIdempotencyKey(p.Context(), "k"), "") == nil {
			t.Error("the first call has succeeded")
		}
		deliver("k", 0)
		deliver("k", 1) // Neither the call's error nor a message's counts.
		deliver("k", 1)
		p.sim.Restart("one")
		p.wantCents("shared/b", 1)
		deliver("k", 1)
		deliver("other", 2)
	})
}

// TestForwardedMetadataIsNoKey has a hook pass on all metadata of calls that have an idempotency key. Send neither refuses that key,
// nor drops messages because of it.
func TestForwardedMetadataIsNoKey(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		p := newPost(t, sim, scripts{"add": addCent})
		p.deploy("one", "shared", func(c *vatwork.Config) {
			c.CallHooks = append(c.CallHooks, func(ctx context.Context, _ vat.ClientCall) (context.Context, func(error)) {
				for key, value := range vat.Metadata(ctx) {
					ctx = vat.WithMetadata(ctx, key, value)
				}
				return ctx, nil
			})
		})
		p.scripts["pay"] = func(ctx context.Context, w *wallet) error {
			return Write(ctx, sendScript(w.At("shared/b"), "add", 2), sendScript(w.At("shared/c"), "add", 1))
		}
		for _, sender := range []string{"shared/x", "shared/y"} {
			p.check(p.at(sender).Run(vat.WithIdempotencyKey(p.Context(), "order"), "pay"))
		}
		p.check(p.tell("shared/a", "shared/z", "pay", 1))
		p.awaitDelivery(time.Minute)
		p.wantCents("shared/b", 6)
		p.wantCents("shared/c", 3)
	})
}

// TestSendToNobody checks that a Send without calls is an empty change, which doesn't create its object.
func TestSendToNobody(t *testing.T) {
	atPost(t, func(p *post) {
		p.scripts["nobody"] = func(ctx context.Context, w *wallet) error {
			w.Cents++
			return Write(ctx, Recipe(w.Funds), sendScript(w.At("shared/x"), "", 0))
		}
		p.check(p.tell("shared/a", "shared/b", "nobody", 2))
		p.check(p.tell("shared/a", "shared/b", "", 0))
		p.awaitDelivery(0)
		p.wantCents("shared/b", 2)
		for key, err := range Keys(p.Context(), p.front, "shared") {
			if key != "b" {
				t.Errorf("the object %q exists: %v", key, err)
			}
		}
	})
}
