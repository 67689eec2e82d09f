package saved_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/bank/bankapi"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/internal/testutil/walletapi"
	"github.com/vatwork/vatwork/nodetest"
	. "github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

type (
	wallet  = walletapi.Account
	scripts = map[string]func(context.Context, *wallet) error
)

// A post is a simulated cluster of wallets. The kind "shared" is in the database, and any other in its node's file.
type post struct {
	*testing.T
	sim     *nodetest.Simulation
	front   *vatwork.Node
	hosts   []string
	scripts scripts
	own     func(context.Context, *wallet) error // see in; apart from scripts, which messages read meanwhile
}

func newPost(t *testing.T, sim *nodetest.Simulation, s scripts) *post {
	return &post{T: t, sim: sim, front: sim.Start("front"), scripts: s}
}

// atPost runs f with one host of the kind "shared".
func atPost(t *testing.T, f func(*post)) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		p := newPost(t, sim, scripts{})
		p.deploy("one", "shared")
		f(p)
	})
}

func (p *post) deploy(name, kind string, set ...func(*vatwork.Config)) {
	p.hosts = append(p.hosts, name)
	p.sim.Deploy(name, func(ctx context.Context, node *vatwork.Node) error {
		var o ServeOptions
		if kind == "shared" {
			o.Shared = p.sim.Database(node)
		}
		_, err := Serve(ctx, node, o, walletapi.Kind(node, kind, p.script))
		return err
	}, set...)
}

func (p *post) script(ctx context.Context, w *wallet, name string) error {
	if name == "in" {
		return p.own(ctx, w)
	}
	return p.scripts[name](ctx, w)
}

func (p *post) at(address string) walletapi.Wallet { return walletapi.At(p.front, address) }

// in runs f as a method of a wallet.
func (p *post) in(address string, f func(context.Context, *wallet) error) error {
	p.own = f
	return p.at(address).Run(p.Context(), "in")
}

// tell sends n messages in one write, each of which runs a script.
func (p *post) tell(from, to, script string, n int) error {
	return p.in(from, func(ctx context.Context, w *wallet) error { return Write(ctx, sendScript(w.At(to), script, n)) })
}

func sendScript(to walletapi.Wallet, script string, n int) Change {
	return Send(func(ctx context.Context) (err error) {
		for range n {
			err = to.Run(ctx, script)
		}
		return err
	})
}

// addCent is a script.
func addCent(ctx context.Context, w *wallet) error { return w.Refund(ctx, 1) }

func (p *post) check(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

func (p *post) wantCents(address string, want int64) {
	p.Helper()
	if got, err := p.at(address).Read(p.Context()); got.Cents != want || got.Misordered != 0 || err != nil {
		p.Errorf("%s has %+v, %v, want %d cents", address, got, err, want)
	}
}

// metric adds up a metric of all hosts.
func (p *post) metric(name string) (sum float64) {
	for _, host := range p.hosts {
		families, err := p.sim.Node(host).Metrics().(prometheus.Gatherer).Gather()
		p.check(err)
		for _, f := range families {
			if f.GetName() == "vatwork_objects_"+name {
				sum += f.Metric[0].GetGauge().GetValue() + f.Metric[0].GetCounter().GetValue()
			}
		}
	}
	return sum
}

func (p *post) awaitDelivery(within time.Duration) {
	p.Helper()
	for began := time.Now(); ; {
		time.Sleep(time.Second)
		if n := p.metric("outbox_messages"); n == 0 {
			return
		} else if time.Since(began) >= within {
			p.Fatalf("%v messages are undelivered after %v", n, within)
		}
	}
}

// TestSendMistakes makes each mistake after a correct call, with Write and StartWrite. Nothing is written or sent.
func TestSendMistakes(t *testing.T) {
	atPost(t, func(p *post) {
		for want, mistake := range (scripts{
			"not a durable object": func(ctx context.Context, w *wallet) error { return walletapi.NewWallet(w).Refund(ctx, 1) },
			"from DurableKind.At":  func(ctx context.Context, _ *wallet) error { return walletapi.Wallet{}.Refund(ctx, 1) },
			"has results":          func(ctx context.Context, w *wallet) error { _, _ = w.At("shared/b").Read(ctx); return nil },
			"references in":        func(ctx context.Context, w *wallet) error { return w.At("shared/b").Befriend(ctx, w.At("shared/c")) },
			"valid kind and key":   func(ctx context.Context, w *wallet) error { return w.At("shared/").Refund(ctx, 1) },
			"no such method":       func(ctx context.Context, w *wallet) error { return bankapi.Ledger(w.At("shared/b")).Start(ctx) },
			"only record calls":    func(ctx context.Context, _ *wallet) error { _, err := Get(ctx, "x"); return err },
			"its own error":        func(context.Context, *wallet) error { return errors.New("its own error") },
			"split them": func(ctx context.Context, w *wallet) error {
				return w.At("shared/b").Run(ctx, strings.Repeat("x", MaxMessageBytes))
			},
			"too much metadata": func(ctx context.Context, w *wallet) error {
				return w.At("shared/b").Refund(vat.WithMetadata(ctx, "x", strings.Repeat("x", 5000)), 1)
			},
			"too many messages": func(ctx context.Context, w *wallet) (err error) {
				for to := w.At("shared/b"); err == nil; {
					err = to.Refund(ctx, 1)
				}
				return nil
			},
		}) {
			for _, write := range []func(context.Context, ...Change) error{Write, StartWrite} {
				err := p.in("shared/a", func(ctx context.Context, w *wallet) error {
					return write(ctx, Recipe(walletapi.Funds{Cents: 1}),
						Send(func(ctx context.Context) error { return w.At("shared/b").Refund(ctx, 1) }),
						Send(func(ctx context.Context) error { return mistake(ctx, w) }))
				})
				if err == nil || !strings.Contains(err.Error(), want) {
					p.Errorf("the write returns %v, want %q", err, want)
				}
			}
		}
		p.awaitDelivery(0)
		p.wantCents("shared/a", 0)
		p.wantCents("shared/b", 0)
	})
}

// TestSendContext checks what a message takes from its context, also with a client of go-capnp, and that a call after the
// write fails instead of getting lost.
func TestSendContext(t *testing.T) {
	atPost(t, func(p *post) {
		p.scripts["look"] = func(ctx context.Context, w *wallet) error {
			if _, has := ctx.Deadline(); has || vat.Metadata(ctx)["tenant"] != "a" {
				p.Errorf("the message has a deadline (%v), or the metadata %v", has, vat.Metadata(ctx))
			}
			return addCent(ctx, w)
		}
		p.check(p.in("shared/a", func(ctx context.Context, w *wallet) error {
			ctx, cancel := context.WithTimeout(ctx, 0)
			defer cancel()
			var kept context.Context
			err := Write(ctx, Send(func(ctx context.Context) error {
				kept = vat.WithMetadata(ctx, "tenant", Key(ctx))
				client := At[capnp.Client](p.sim.Node("one"), "shared", "b")
				defer client.Release()
				answer, release := client.SendCall(kept, capnp.Send{
					Method: walletapi.WalletMethods(nil, nil)[4].Method, ArgsSize: capnp.ObjectSize{PointerCount: 1},
					PlaceArgs: func(s capnp.Struct) error { return s.SetText(0, "look") },
				})
				defer release()
				_, err := answer.Struct()
				return errors.Join(err, w.At("shared/b").Run(kept, "look"))
			}))
			if late := w.At("shared/b").Refund(kept, 100); late == nil || !strings.Contains(late.Error(), "has returned") {
				p.Errorf("a late call returns %v", late)
			}
			return err
		}))
		p.awaitDelivery(0)
		p.wantCents("shared/b", 2)
	})
}

// TestFailingMessage has a method fail after its write, in the middle of a batch. The write is dropped, only later messages
// of that pair wait, and each takes effect once after the repair.
func TestFailingMessage(t *testing.T) {
	longtests.Slow(t)
	for name, fail := range (scripts{
		"error":            func(context.Context, *wallet) error { return errors.New("no") },
		"panic":            func(context.Context, *wallet) error { panic("no") },
		"call after write": func(ctx context.Context, w *wallet) error { _ = w.At("shared/x").Refund(ctx, 1); return nil },
	}) {
		t.Run(name, func(t *testing.T) {
			atPost(t, func(p *post) {
				var isRepaired atomic.Bool
				p.scripts["add"] = addCent
				p.scripts["poison"] = func(ctx context.Context, w *wallet) error {
					if err := w.Refund(ctx, 1000); err != nil || isRepaired.Load() {
						return err
					}
					return fail(ctx, w)
				}
				p.check(p.in("shared/a", func(ctx context.Context, w *wallet) error {
					b := w.At("shared/b")
					return Write(ctx, sendScript(b, "add", 2), sendScript(b, "poison", 1), sendScript(b, "add", 3))
				}))
				p.check(p.at(neighborOf("shared/a")).Pay(p.Context(), "shared/b", 10)) // These share the failing message's channel.
				p.check(p.at("shared/a").Pay(p.Context(), neighborOf("shared/b"), 10))
				time.Sleep(time.Minute)
				p.wantCents("shared/b", 12)
				p.wantCents(neighborOf("shared/b"), 10)
				count, age, failed := p.metric("outbox_messages"), p.metric("outbox_oldest_seconds"), p.metric("failed_messages_total")
				if count != 4 || age < 60 || age > 65 || failed < 5 || failed > 8 {
					p.Errorf("the metrics show %v messages, an age of %v s and %v failures", count, age, failed)
				}
				isRepaired.Store(true)
				p.sim.Advance(time.Hour)
				p.wantCents("shared/b", 1015)
				p.wantCents("shared/x", 0)
			})
		})
	}
}

// TestMessageWithInvalidWrite retries a method that changes its memory, and whose Write then fails. The changes don't add up.
func TestMessageWithInvalidWrite(t *testing.T) {
	atPost(t, func(p *post) {
		p.scripts["invalid"] = func(ctx context.Context, w *wallet) error {
			w.Cents++
			return Write(ctx, Recipe(w.Funds), sendScript(w.At("shared/"), "", 1))
		}
		p.check(p.tell("shared/a", "shared/b", "invalid", 1))
		time.Sleep(5 * time.Second)
		p.wantCents("shared/b", 0)
		p.wantStuck("one", "valid kind and key")
	})
}

// TestMessageToFullMailbox checks that a message takes its place in the queue while calls are refused.
func TestMessageToFullMailbox(t *testing.T) {
	atPost(t, func(p *post) {
		open := make(chan struct{})
		p.scripts["wait"] = func(context.Context, *wallet) error { <-open; return nil }
		for range 1100 {
			go p.at("shared/b").Run(p.Context(), "wait")
		}
		time.Sleep(time.Second)
		if _, err := p.at("shared/b").Read(p.Context()); !exc.IsType(err, exc.Overloaded) {
			p.Errorf("Read() = %v, want a full mailbox", err)
		}
		p.check(p.at("shared/a").Pay(p.Context(), "shared/b", 5))
		time.Sleep(5 * time.Second)
		close(open)
		time.Sleep(time.Nanosecond)
		p.wantCents("shared/b", 5)
	})
}

// TestMessageWithTailCall refuses a tail call, whose target would run again with each retry.
func TestMessageWithTailCall(t *testing.T) {
	atPost(t, func(p *post) {
		p.scripts["pass"] = func(ctx context.Context, w *wallet) error { return w.At("shared/c").Refund(vat.Tail(ctx), 1) }
		p.check(p.tell("shared/a", "shared/b", "pass", 1))
		time.Sleep(5 * time.Second)
		p.wantCents("shared/c", 0)
		p.wantStuck("one", "tail call")
	})
}

// TestHangingMessages blocks more receivers than a node starts deliveries together. Other messages still arrive, and the
// sender's node stops without waiting.
func TestHangingMessages(t *testing.T) {
	longtests.Slow(t)
	atPost(t, func(p *post) {
		p.deploy("solo", "filed")
		p.scripts["hang"] = func(ctx context.Context, _ *wallet) error {
			vat.Go(ctx)
			<-ctx.Done()
			return ctx.Err()
		}
		p.check(p.in("shared/a", func(ctx context.Context, w *wallet) error {
			var all []Change
			for i := range 300 {
				all = append(all, sendScript(w.At(fmt.Sprint("filed/", i)), "hang", 1))
			}
			return Write(ctx, all...)
		}))
		p.check(p.at("shared/b").Pay(p.Context(), "filed/0", 5))
		time.Sleep(time.Second)
		p.wantCents("filed/0", 5)
		began := time.Now()
		if err := p.sim.Node("one").Close(); err != nil || time.Since(began) > 3*time.Second {
			p.Errorf("Close() = %v after %v", err, time.Since(began))
		}
	})
}

// TestFanOut sends to 1,000 objects on two nodes in one write, with an idempotency key, twice.
func TestFanOut(t *testing.T) {
	longtests.Extra(t)
	longtests.Slow(t)
	atPost(t, func(p *post) {
		p.deploy("two", "shared")
		p.scripts["fan"] = func(ctx context.Context, w *wallet) error {
			return Write(ctx, Send(func(ctx context.Context) (err error) {
				for i := range 1000 {
					err = w.At(fmt.Sprint("shared/", i)).Refund(ctx, 1)
				}
				return err
			}))
		}
		for range 2 {
			p.check(p.at("shared/a").Run(vat.WithIdempotencyKey(p.Context(), "k"), "fan"))
		}
		p.sim.Advance(0)
		p.awaitDelivery(5 * time.Second)
		for i := range 1000 {
			p.wantCents(fmt.Sprint("shared/", i), 1)
		}
	})
}

// TestFullOutboxes fills the outboxes of two objects with requests for each other. Further writes to that receiver fail, but
// others don't, and neither do the replies. The backlog shares commits.
func TestFullOutboxes(t *testing.T) {
	longtests.Extra(t)
	longtests.Slow(t)
	atPost(t, func(p *post) {
		var isOpen atomic.Bool
		p.scripts["add"] = addCent
		p.scripts["ask"] = func(ctx context.Context, w *wallet) error {
			if !isOpen.Load() {
				return errors.New("closed")
			}
			return Write(ctx, sendScript(w.At(map[string]string{"a": "shared/b", "b": "shared/a"}[Key(ctx)]), "add", 1))
		}
		for _, ends := range [][2]string{{"shared/a", "shared/b"}, {"shared/b", "shared/a"}} {
			p.check(p.tell(ends[0], ends[1], "ask", 1))
			p.check(p.tell(ends[0], ends[1], "add", MaxOutbox-1))
		}
		if err := p.at("shared/a").Pay(p.Context(), "shared/b", 1); !exc.IsType(err, exc.Overloaded) || !strings.Contains(err.Error(), "outbox is full") {
			p.Errorf("Pay() = %v, want a full outbox", err)
		}
		_ = p.in("shared/a", func(ctx context.Context, w *wallet) error { // Its memory must not keep the debit.
			w.Cents--
			return Write(ctx, Recipe(w.Funds), sendScript(w.At("shared/b"), "add", 1))
		})
		p.check(p.tell("shared/a", "shared/c", "add", 1))
		isOpen.Store(true)
		p.awaitDelivery(3 * time.Second) // One commit for each message would take longer.
		p.wantCents("shared/a", MaxOutbox)
		p.wantCents("shared/b", MaxOutbox)
	})
}

// TestBacklogAfterOutage stops a slow receiver for a week, while more messages pile up than its mailbox holds. Their senders
// are not called again, and their node crashes. Afterwards, calls get through while the backlog drains.
func TestBacklogAfterOutage(t *testing.T) {
	longtests.Extra(t)
	longtests.Slow(t)
	atPost(t, func(p *post) {
		p.deploy("solo", "filed")
		p.sim.Kill(p.sim.Node("solo"))
		p.scripts["slow"] = func(ctx context.Context, w *wallet) error {
			time.Sleep(10 * time.Millisecond)
			return addCent(ctx, w)
		}
		for i := range 200 {
			p.check(p.tell(fmt.Sprint("shared/", i), "filed/hot", "slow", 6))
		}
		p.sim.Advance(7 * 24 * time.Hour)
		p.sim.Kill(p.sim.Node("one"))
		p.sim.Restart("one")
		time.Sleep(time.Minute)
		if age := p.metric("outbox_oldest_seconds"); age < 7*24*3600 {
			p.Errorf("the oldest message is %v s old", age)
		}
		p.sim.Restart("solo")
		time.Sleep(8 * time.Second)
		p.check(p.at("filed/hot").Refund(p.Context(), 0))
		began := time.Now()
		if f, err := p.at("filed/hot").Read(p.Context()); err != nil || f.Cents == 0 || f.Cents == 1200 || time.Since(began) > 300*time.Millisecond {
			p.Errorf("while the backlog drains, Read() = %+v, %v after %v", f, err, time.Since(began))
		}
		p.awaitDelivery(20 * time.Second)
		p.wantCents("filed/hot", 1200)
	})
}
