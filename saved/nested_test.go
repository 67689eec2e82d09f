//go:build unix

package saved_test

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/internal/testutil/walletapi"
	. "github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

func addOne(ctx context.Context, p *purse) error { return p.add(ctx, 1) }

// rerunners start a script in each way in which the runtime may run it again.
var rerunners = map[string]func(d *depot, key string, f script){
	"keyed call": func(d *depot, key string, f script) {
		name := d.script(f)
		d.check(vat.RetryWithKey(d.Context(), func(ctx context.Context) error { return d.at(key).Run(ctx, name) }))
	},
	"message": func(d *depot, key string, f script) {
		name := d.script(f)
		d.in("sender", func(ctx context.Context, _ *purse) error {
			return StartWrite(ctx, Send(func(ctx context.Context) error { return d.at(key).Run(ctx, name) }))
		})
	},
	"reminder": func(d *depot, key string, f script) { d.remind(key, f) },
}

// runTwice fails after its first run of f, as if a database were down, and succeeds after the second. The channel gets the results of f.
func runTwice(f func(context.Context) error) (script, chan error) {
	results := make(chan error, 2)
	var runs atomic.Int32
	return func(ctx context.Context, _ *purse) error {
		if results <- f(ctx); runs.Add(1) == 1 {
			return errAuditDown
		}
		return nil
	}, results
}

// A clerk is an actor that passes Run on with an ordinary call.
type clerk struct {
	walletapi.WalletServer
	to walletapi.Wallet
}

func (c clerk) Run(ctx context.Context, name string) error { return c.to.Run(ctx, name) }

// TestNestedWriteIsRefused has a method that runs twice credit another object, by each route. Already the first run gets an error.
func TestNestedWriteIsRefused(t *testing.T) {
	atDepots(t, func(d *depot) {
		credit, other := d.script(addOne), d.sim.Start("other")
		d.in("payee", addOne)
		payee := d.at("payee")
		run := func(f script) func(context.Context) error {
			return func(ctx context.Context) error { return payee.Run(ctx, d.script(f)) }
		}
		through := func(f script) func(context.Context) error {
			return func(ctx context.Context) error { return d.at("middle").Run(ctx, d.script(f)) }
		}
		d.check(vatwork.Publish(d.Context(), other, "clerk", walletapi.NewWallet(clerk{to: purses.At(other, "payee")})))
		private := fixture.Must(vat.SpawnPrivate(other.Vat(), func(context.Context, vat.Actor) (clerk, error) {
			return clerk{to: purses.At(other, "payee")}, nil
		}))
		routes := map[string]func(context.Context) error{
			"StartWrite": run(addOne),
			"ignored Write": run(func(ctx context.Context, p *purse) error {
				p.Cents++
				_ = Write(ctx, Recipe(p.Funds))
				return nil
			}),
			"Remove":         run(func(ctx context.Context, _ *purse) error { return Remove(ctx) }),
			"event":          run(func(ctx context.Context, _ *purse) error { return StartWrite(ctx, EmitBytes([]byte("x"))) }),
			"RetryWithKey":   func(ctx context.Context) error { return vat.RetryWithKey(ctx, run(addOne)) },
			"durable object": through(func(ctx context.Context, _ *purse) error { return payee.Run(ctx, credit) }),
			"tail call":      through(func(ctx context.Context, _ *purse) error { return payee.Run(vat.Tail(ctx), credit) }),
			"keyed tail call": func(ctx context.Context) error {
				return vat.RetryWithKey(ctx, through(func(ctx context.Context, _ *purse) error { return payee.Run(vat.Tail(ctx), credit) }))
			},
			"private actor": func(ctx context.Context) error {
				_, err := vat.Ask(ctx, private, func(c clerk, ctx context.Context) (bool, error) { return true, c.Run(ctx, credit) })
				return err
			},
			"actor on another node": func(ctx context.Context) error {
				return vatwork.Find[walletapi.Wallet](d.host(), "clerk").Run(ctx, credit)
			},
		}
		for way, start := range rerunners {
			for route, call := range routes {
				method, results := runTwice(call)
				start(d, way+route, method)
				for range 2 {
					if err := <-results; err == nil || !strings.Contains(err.Error(), "use saved.Send") {
						d.Errorf("%s, %s: the call = %v", way, route, err)
					}
				}
			}
		}
		d.wantCents("payee", 1)
	}, "file")
}

// TestNestedOneWayWrite sends the credit one-way, directly and through an actor. The first fails at once. The second is sent in each
// run, because nobody would get its error.
func TestNestedOneWayWrite(t *testing.T) {
	atDepots(t, func(d *depot) {
		credit := d.script(addOne)
		actor := fixture.Must(vat.Spawn[walletapi.Wallet](d.host().Vat(), walletapi.WalletMethods, func() walletapi.WalletServer {
			return clerk{to: d.at("payee")}
		}))
		defer actor.Release()
		method, _ := runTwice(func(ctx context.Context) error {
			fixture.WantError(d.T, d.at("payee").Run(vat.OneWay(ctx), credit), "use saved.Send")
			return actor.Run(vat.OneWay(ctx), credit)
		})
		d.remind("payer", method)
		time.Sleep(5 * time.Second)
		if d.wantCents("payee", 2); d.host().Vat().DeadLetters() != 0 {
			d.Errorf("there are %d dead letters", d.host().Vat().DeadLetters())
		}
	}, "file")
}

// TestOneWayCallbackIsSent has a reminder call a worker, which reports its progress to a durable object.
func TestOneWayCallbackIsSent(t *testing.T) {
	atDepots(t, func(d *depot) {
		progress := d.script(addOne)
		work := d.script(func(ctx context.Context, _ *purse) error { return d.at("progress").Run(vat.OneWay(ctx), progress) })
		d.remind("job", func(ctx context.Context, _ *purse) error { return d.at("worker").Run(ctx, work) })
		time.Sleep(5 * time.Second)
		d.wantCents("progress", 1)
	}, "file")
}

// TestNestedCallsThatGoOn has a method that runs twice make the calls that it may make. Each leaves one cent at its target.
func TestNestedCallsThatGoOn(t *testing.T) {
	atDepots(t, func(d *depot) {
		credit := d.script(addOne)
		setOne := d.script(func(ctx context.Context, p *purse) error { return p.add(ctx, 1-p.Cents) })
		for way, start := range rerunners {
			for name, call := range map[string]func(ctx context.Context, key string) error{
				"stable key": func(ctx context.Context, key string) error {
					return d.at(key).Run(vat.WithIdempotencyKey(ctx, "order 17"), credit)
				},
				"stable key in a tail call": func(ctx context.Context, key string) error {
					return d.at("middle").Run(ctx, d.script(func(ctx context.Context, _ *purse) error {
						return d.at(key).Run(vat.Tail(vat.WithIdempotencyKey(ctx, "order 17")), credit)
					}))
				},
				"only a reminder": func(ctx context.Context, key string) error {
					return d.at(key).Run(ctx, d.script(func(ctx context.Context, _ *purse) error {
						return StartWrite(ctx, Reminder(credit, Now(ctx).Add(3*time.Second)))
					}))
				},
				"another context": func(_ context.Context, key string) error { return d.at(key).Run(context.Background(), setOne) },
				"after the return": func(ctx context.Context, key string) error {
					time.AfterFunc(3*time.Second, func() { _ = d.at(key).Run(context.WithoutCancel(ctx), setOne) })
					return nil
				},
				"open function": func(ctx context.Context, key string) error {
					d.onOpen.Store(new(script(func(ctx context.Context, p *purse) error {
						if Key(ctx) != key {
							return nil
						}
						return cmp.Or(d.at("registry").Run(ctx, setOne), p.add(ctx, 1-p.Cents))
					})))
					defer d.onOpen.Store(nil)
					_, err := d.at(key).Read(ctx)
					return err
				},
			} {
				key := "target of " + way + name
				method, results := runTwice(func(ctx context.Context) error { return call(ctx, key) })
				start(d, way+name, method)
				if err := errors.Join(<-results, <-results); err != nil {
					d.Errorf("%s, %s: %v", way, name, err)
				}
				time.Sleep(4 * time.Second)
				d.wantCents(key, 1)
			}
		}
	}, "file")
}

// TestTopicValuesAreNotNested lets a reminder subscribe. The values that it gets may be written.
func TestTopicValuesAreNotNested(t *testing.T) {
	atDepots(t, func(d *depot) {
		var news vat.Topic[string]
		subscribe := d.script(func(ctx context.Context, _ *purse) error { return news.Subscribe(ctx, d.at("reader").Run) })
		d.remind("subscriber", func(ctx context.Context, _ *purse) error { return d.at("source").Run(ctx, subscribe) })
		time.Sleep(2 * time.Second)
		news.Publish(d.script(addOne))
		time.Sleep(time.Second)
		d.wantCents("reader", 1)
	}, "file")
}

// TestNestedWriteOfSavedObject is TestNestedWriteIsRefused for an object without a key.
func TestNestedWriteOfSavedObject(t *testing.T) {
	atDepots(t, func(d *depot) {
		kind := KindOf("purse", walletapi.WalletMethods, d.open)
		defer d.openLinks(Options{}, kind).Close()
		x := Live[walletapi.Wallet](d.host(), fixture.Must(kind.Save(d.Context(), walletapi.Funds{})))
		defer x.Release()
		credit := d.script(func(ctx context.Context, p *purse) error { p.Cents++; return SetRecipe(ctx, p.Funds) })
		method, results := runTwice(func(ctx context.Context) error { return x.Run(ctx, credit) })
		d.remind("payer", method)
		fixture.WantError(d.T, errors.Join(<-results, <-results), "use saved.Send")
		if funds, err := x.Read(d.Context()); funds.Cents != 0 || err != nil {
			d.Errorf("Read() = %v, %v, want 0 cents", funds, err)
		}
	}, "file")
}

// TestOutsiderCantRefuseWrites lets a client send the mark of a nested call, and a key. Neither keeps a write from being stored.
func TestOutsiderCantRefuseWrites(t *testing.T) {
	atDepots(t, func(d *depot) {
		count, login := d.script(addOne), d.outsiderAt("login")
		marked := vat.WithMetadata(d.Context(), capability.NestedHeader, "1")
		nested := d.script(func(ctx context.Context, _ *purse) error { return d.at("login failures").Run(ctx, count) })
		tail := d.script(func(ctx context.Context, _ *purse) error { return d.at("login failures").Run(vat.Tail(ctx), count) })
		d.check(errors.Join(login.Run(marked, count), login.Run(marked, nested), login.Run(marked, tail)))
		d.check(vat.RetryWithKey(marked, func(ctx context.Context) error { return login.Run(ctx, nested) }))
		d.wantCents("login", 1)
		d.wantCents("login failures", 3)
	}, "file")
}

// TestOutsidersNestedWriteRunsOnce fails a client's method after its call has credited another object. The retry doesn't run it again.
func TestOutsidersNestedWriteRunsOnce(t *testing.T) {
	atDepots(t, func(d *depot) {
		credit := d.script(addOne)
		for key, end := range map[string]func() error{
			"outage": func() error { return errAuditDown },
			"crash": func() error {
				go func() {
					d.sim.Kill(d.host())
					d.sim.Restart("host")
				}()
				time.Sleep(time.Second)
				return nil
			},
		} {
			var runs atomic.Int32
			pay := d.script(func(ctx context.Context, _ *purse) error {
				if err := d.at("payee of "+key).Run(ctx, credit); err != nil || runs.Add(1) > 1 {
					return err
				}
				return end()
			})
			door := d.sim.Start("door-" + key)
			d.check(vatwork.Publish(d.Context(), door, key, purses.At(door, key)))
			payer := vatwork.Find[walletapi.Wallet](d.sim.Dial(key), key)
			err := vat.RetryWithKey(d.Context(), func(ctx context.Context) error { return payer.Run(ctx, pay) })
			if !hasLostOutcome(err) {
				d.Errorf("%s: the call = %v", key, err)
			}
			time.Sleep(5 * time.Second)
			d.wantCents("payee of "+key, 1)
		}
	}, "shared")
}

func hasLostOutcome(err error) bool { return errors.Is(err, vat.KeyOutcomeLost) }

// TestOutsidersOutcomeAfterCall lets a client's method call, write and lose the database's reply. The retry gets the outcome.
func TestOutsidersOutcomeAfterCall(t *testing.T) {
	atDepots(t, func(d *depot) {
		client, attempts := d.outsiderAt("a"), 0
		name := d.script(func(ctx context.Context, p *purse) error {
			_, err := d.at("rates").Read(ctx)
			d.loseReplies()
			return cmp.Or(err, p.add(ctx, 1))
		})
		d.check(vat.RetryWithKey(d.Context(), func(ctx context.Context) error { attempts++; return client.Run(ctx, name) }))
		time.Sleep(time.Second) // until the database works again
		if d.wantCents("a", 1); attempts == 1 {
			d.Error("the call wasn't repeated")
		}
	}, "shared")
}

// TestKeyStoresNoRefusal checks that vat.Refuse isn't stored as the outcome of an idempotency key, so a retry runs the method.
func TestKeyStoresNoRefusal(t *testing.T) {
	atDepots(t, func(d *depot) {
		var runs atomic.Int32
		credit := d.script(func(ctx context.Context, p *purse) error {
			if runs.Add(1) == 1 {
				return vat.Refuse(errors.New("busy"))
			}
			return p.add(ctx, 1)
		})
		ctx := vat.WithIdempotencyKey(d.Context(), "order 17")
		fixture.WantError(d.T, d.at("a").Run(ctx, credit), "busy")
		d.check(d.at("a").Run(ctx, credit))
		d.wantCents("a", 1)
	}, "file")
}
