package habits

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
)

// A backend counts the work that it has finished, and the work that was canceled.
type backend struct {
	shop           Shop
	log            Log
	desk           Desk
	takes          time.Duration
	err            error
	done, canceled atomic.Int32
}

func (b *backend) work(ctx context.Context) error {
	select {
	case <-time.After(b.takes):
		b.done.Add(1)
		return b.err
	case <-ctx.Done():
		b.canceled.Add(1)
		return ctx.Err()
	}
}

func (b *backend) Place(ctx context.Context, _ string) (Order, error) {
	return OrderFunc(func(context.Context) error { return nil }), b.work(ctx)
}

func (b *backend) Write(ctx context.Context, _ string) error         { return b.work(ctx) }
func (b *backend) Ask(ctx context.Context, _ string) (string, error) { return "", b.work(ctx) }

func newBackend(takes time.Duration, err error) *backend {
	b := &backend{takes: takes, err: err}
	b.shop, b.log, b.desk = NewShop(b), NewLog(b), NewDesk(b)
	return b
}

// moveTo makes the references of b lead from user to host.
func (b *backend) moveTo(ctx context.Context, host, user *vatwork.Node) {
	fixture.PanicIf(errors.Join(vatwork.Publish(ctx, host, "shop", b.shop), vatwork.Publish(ctx, host, "log", b.log),
		vatwork.Publish(ctx, host, "desk", b.desk)))
	b.shop, b.log, b.desk = vatwork.Find[Shop](user, "shop"), fixture.Must(vatwork.Lookup[Log](ctx, user, "log")), vatwork.Find[Desk](user, "desk")
}

// sends has the ways to send something without waiting for it.
var sends = map[string]func(context.Context, *backend){
	"unused result":   func(ctx context.Context, b *backend) { b.shop.Place(ctx, "tea") },
	"released result": func(ctx context.Context, b *backend) { b.shop.Place(ctx, "tea").Release() },
	"item":            func(ctx context.Context, b *backend) { _ = b.log.Write(ctx, "sold") },
	"Start": func(ctx context.Context, b *backend) {
		vat.Start(ctx, func(ctx context.Context) error { _, err := b.desk.Ask(ctx, ""); return err })
	},
}

func forSends(t *testing.T, f func(*testing.T, *vat.Vat, func(context.Context, *backend))) {
	for name, send := range sends {
		t.Run(name, func(t *testing.T) {
			withVat(t, vat.Config{}, func(t *testing.T, v *vat.Vat, _ *fixture.Log) { f(t, v, send) })
		})
	}
}

// TestReturnCancelsNothing sends from a method that returns nil at once, to a local object and to a remote one.
func TestReturnCancelsNothing(t *testing.T) {
	passOn := func(ctx context.Context, _ vat.ClientCall, next next) error {
		ctx, cancel := context.WithTimeout(ctx, time.Hour)
		defer cancel()
		return next(ctx)
	}
	for _, habit := range []string{"none", "defer cancel", "server interceptor", "client interceptor"} {
		for _, isRemote := range []bool{false, true} {
			t.Run(fmt.Sprint(habit, "/remote=", isRemote), func(t *testing.T) {
				nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
					front := sim.Start("front", func(c *vatwork.Config) {
						switch habit {
						case "server interceptor":
							c.ServerInterceptors = []vat.ServerInterceptor{withTimeout}
						case "client interceptor":
							c.ClientInterceptors = []vat.ClientInterceptor{passOn}
						}
					})
					b := newBackend(time.Second, nil)
					if isRemote {
						b.moveTo(t.Context(), sim.Start("back"), front)
					}
					desk := spawnDesk(front.Vat(), func(ctx context.Context, how string) (string, error) {
						if habit == "defer cancel" || habit == "client interceptor" {
							var cancel context.CancelFunc
							ctx, cancel = context.WithTimeout(ctx, time.Minute)
							defer cancel()
						}
						sends[how](ctx, b)
						return "", nil
					})
					for how := range sends {
						before := b.done.Load()
						for range 3 {
							fixture.Must(desk.Ask(t.Context(), how))
						}
						time.Sleep(10 * time.Second)
						if done, letters := b.done.Load()-before, front.Vat().DeadLetters(); done != 3 || letters != 0 {
							t.Errorf("%s: %d of 3 have run, and there are %d dead letters", how, done, letters)
						}
					}
				})
			})
		}
	}
}

// TestReturnedReferenceOutlastsCancel returns a reference from a call whose context the method cancels on its way out.
func TestReturnedReferenceOutlastsCancel(t *testing.T) {
	withVat(t, intercepted(withTimeout), func(t *testing.T, v *vat.Vat, _ *fixture.Log) {
		b := newBackend(time.Second, nil)
		slowly := func(ctx context.Context, _ vat.ServerCall, next next) error {
			defer time.Sleep(500 * time.Millisecond) // longer than a cancel is delayed while the method itself runs
			return next(ctx)
		}
		broker := fixture.Must(vat.SpawnActor[Shop](v, ShopMethods, func(context.Context, vat.Actor) (ShopServer, error) {
			return shopFunc(func(ctx context.Context, item string) (Order, error) {
				ctx, cancel := context.WithCancel(ctx)
				defer cancel()
				return vat.Give(ctx, b.shop.Place(ctx, item)), nil
			}), nil
		}, vat.Intercepted(slowly)))
		fixture.Check(t, broker.Place(t.Context(), "tea").Confirm(t.Context()))
	})
}

type shopFunc func(context.Context, string) (Order, error)

func (f shopFunc) Place(ctx context.Context, item string) (Order, error) { return f(ctx, item) }

// TestWhatStillCancels has the ends of a context that aren't a successful return.
func TestWhatStillCancels(t *testing.T) {
	type method func(ctx context.Context, send func(context.Context), giveUp func()) error
	for name, run := range map[string]method{
		"the caller": func(ctx context.Context, send func(context.Context), giveUp func()) error {
			send(ctx)
			time.AfterFunc(time.Second, giveUp)
			<-ctx.Done()
			return nil
		},
		"an error": func(ctx context.Context, send func(context.Context), _ func()) error {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			send(ctx)
			time.Sleep(time.Second)
			return errors.New("failed")
		},
		"a deadline": func(ctx context.Context, send func(context.Context), _ func()) error {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			send(ctx)
			return nil
		},
		"a method that goes on": func(ctx context.Context, send func(context.Context), _ func()) error {
			ctx, cancel := context.WithCancel(ctx)
			send(ctx)
			cancel()
			time.Sleep(time.Second)
			return nil
		},
		"a detached context": func(ctx context.Context, send func(context.Context), _ func()) error {
			ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
			send(ctx)
			time.AfterFunc(time.Second, cancel)
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			forSends(t, func(t *testing.T, v *vat.Vat, send func(context.Context, *backend)) {
				b := newBackend(time.Minute, nil)
				ctx, giveUp := context.WithCancel(t.Context())
				defer giveUp()
				_, _ = spawnDesk(v, func(ctx context.Context, _ string) (string, error) {
					return "", run(ctx, func(ctx context.Context) { send(ctx, b) }, giveUp)
				}).Ask(ctx, "")
				if time.Sleep(2 * time.Minute); b.canceled.Load() != 1 {
					t.Errorf("%d calls were canceled, and %d have finished", b.canceled.Load(), b.done.Load())
				}
			})
		})
	}
}

// TestUnreceivedFailure fails a call that nobody waits for, after its method has returned.
func TestUnreceivedFailure(t *testing.T) {
	for _, how := range []string{"unused result", "released result", "Start"} {
		withVat(t, vat.Config{}, func(t *testing.T, v *vat.Vat, _ *fixture.Log) {
			b, letters := newBackend(time.Second, errors.New("sold out")), make(chan vat.DeadLetter, 2)
			v.Observe(vat.Observer{DeadLetter: func(d vat.DeadLetter) { letters <- d }})
			fixture.Must(spawnDesk(v, func(ctx context.Context, _ string) (string, error) { sends[how](ctx, b); return "", nil }).Ask(t.Context(), ""))
			if time.Sleep(time.Minute); len(letters) != 1 {
				t.Fatalf("%s: %d dead letters, want 1", how, len(letters))
			}
			fixture.WantError(t, (<-letters).Err, "sold out")
			fixture.Check(t, v.Close())
		})
	}
}

// TestRefusedAndUnused makes a call that can't even be sent.
func TestRefusedAndUnused(t *testing.T) {
	withVat(t, vat.Config{}, func(t *testing.T, v *vat.Vat, _ *fixture.Log) {
		fixture.Must(spawnDesk(v, func(ctx context.Context, _ string) (string, error) { Shop{}.Place(ctx, "tea"); return "", nil }).Ask(t.Context(), ""))
		if synctest.Wait(); v.DeadLetters() != 1 {
			t.Errorf("%d dead letters, want 1", v.DeadLetters())
		}
	})
}

// TestReceivedFailure shows that an error which the program gets is no dead letter, however late it asks.
func TestReceivedFailure(t *testing.T) {
	withVat(t, vat.Config{}, func(t *testing.T, v *vat.Vat, _ *fixture.Log) {
		b := newBackend(time.Second, errors.New("sold out"))
		ask := func(ctx context.Context, _ string) (string, error) {
			called, resolved := b.shop.Place(ctx, "tea"), b.shop.Place(ctx, "tea")
			wait := vat.Start(ctx, func(ctx context.Context) error { _, err := b.desk.Ask(ctx, ""); return err })
			time.Sleep(time.Minute)
			for _, err := range []error{called.Confirm(ctx), resolved.Resolve(ctx), wait()} {
				fixture.WantError(t, err, "sold out")
			}
			return "", nil
		}
		fixture.Must(spawnDesk(v, ask).Ask(t.Context(), ""))
		fixture.Must(ask(t.Context(), ""))
		if fixture.Check(t, v.Close()); v.DeadLetters() != 0 {
			t.Errorf("%d dead letters", v.DeadLetters())
		}
	})
}

// TestCloseCountsUnreceived closes a client right after calls whose results it doesn't use.
func TestCloseCountsUnreceived(t *testing.T) {
	for _, failure := range []error{nil, errors.New("sold out")} {
		nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
			b := newBackend(100*time.Millisecond, failure)
			host := sim.Start("host")
			fixture.Check(t, errors.Join(vatwork.Publish(t.Context(), host, "shop", b.shop), vatwork.Publish(t.Context(), host, "desk", b.desk)))
			client := sim.Dial("customer")
			shop, desk := vatwork.Find[Shop](client, "shop"), vatwork.Find[Desk](client, "desk")
			for range 4 {
				shop.Place(context.Background(), "tea").Release()
			}
			vat.Start(context.Background(), func(ctx context.Context) error { _, err := desk.Ask(ctx, ""); return err })
			if err := client.Close(); failure != nil {
				fixture.WantError(t, err, "5 calls or streams have failed")
			} else {
				fixture.Check(t, err)
			}
			if b.done.Load() != 5 {
				t.Errorf("%d of 5 calls have run", b.done.Load())
			}
		})
	}
}

// TestStartEndsWithVat has a method start a loop that would never end by itself.
func TestStartEndsWithVat(t *testing.T) {
	withVat(t, vat.Config{}, func(t *testing.T, v *vat.Vat, log *fixture.Log) {
		var loop context.Context
		fixture.Must(spawnDesk(v, func(ctx context.Context, _ string) (string, error) {
			vat.Start(ctx, func(ctx context.Context) error {
				for loop = ctx; ctx.Err() == nil && time.Now().Hour() == 0; time.Sleep(time.Second) {
					_, _ = DeskFunc(echo).Ask(ctx, "heartbeat")
				}
				return nil
			})
			return "", nil
		}).Ask(t.Context(), ""))
		time.Sleep(time.Second / 2)
		fixture.Check(t, v.Close())
		if synctest.Wait(); loop.Err() == nil || !strings.Contains(log.String(), "vat.Start was still running") {
			t.Errorf("the function's context has the error %v, and the log has %q", loop.Err(), log)
		}
	})
}

// TestCanceledCallerHidesNoLoss has methods write to a shared log. The first one's caller gives up, which fails the later items, too.
func TestCanceledCallerHidesNoLoss(t *testing.T) {
	withVat(t, vat.Config{}, func(t *testing.T, v *vat.Vat, _ *fixture.Log) {
		audit := LogFunc(func(ctx context.Context, line string) error {
			if line == "first" {
				<-ctx.Done()
			}
			return ctx.Err()
		})
		desk := spawnDesk(v, func(ctx context.Context, line string) (string, error) {
			err := audit.Write(ctx, line)
			if vat.Go(ctx); line == "first" {
				<-ctx.Done()
			}
			return "", errors.Join(err, ctx.Err())
		})
		ctx, cancel := context.WithCancel(t.Context())
		first := vat.Start(ctx, func(ctx context.Context) error { _, err := desk.Ask(ctx, "first"); return err })
		fixture.Must(desk.Ask(t.Context(), "second"))
		cancel()
		fixture.WantError(t, first(), "canceled")
		time.Sleep(time.Second)
		fixture.WantError(t, v.Close(), "1 calls or streams have failed")
	})
}
