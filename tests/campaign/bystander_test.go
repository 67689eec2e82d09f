package campaign

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/internal/testutil/walletapi"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

// TestBystander puts other objects into trouble, while a small job makes calls, sends messages, sets reminders and queries an
// index. It shares their shard, their receiver and their connections, and none of its steps may fail or take over a second.
func TestBystander(t *testing.T) {
	longtests.QuickSeeds(t, 1)
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		r := rand.New(rand.NewPCG(sim.Rand().Uint64(), 0))
		w := &town{T: t, scale: longtests.Pick(1, 1+r.IntN(5)), over: make(chan struct{}), arrived: make(chan string, 1)}
		defer close(w.over)
		for _, name := range []string{"a", "b", "c"}[:1+r.IntN(3)] {
			w.deploy(sim, name, "citizen")
		}
		w.deploy(sim, "abroad", "foreigner")
		w.node = sim.Node("a")
		time.Sleep(3 * time.Second)
		w.runJob(0) // The first query builds the index.

		var chosen []string
		for _, name := range slices.Sorted(maps.Keys(troubles)) {
			if !longtests.Enabled() || r.IntN(2) == 0 {
				chosen = append(chosen, name)
			}
		}
		t.Log("the troubles:", chosen)
		for _, name := range chosen {
			troubles[name](w)
			w.runJob(time.Second)
		}
		for range 10 {
			w.runJob(time.Second)
			time.Sleep(time.Duration(r.IntN(1000)) * time.Millisecond)
		}
	})
}

// troubles are started by objects in the shard of the job's sender.
var troubles = map[string]func(*town){
	"a fan-out hangs":  func(w *town) { w.run(w.neighbor(), fmt.Sprint("fan citizen hang ", 2000*w.scale)) },
	"a fan-out fails":  func(w *town) { w.run(w.neighbor(), fmt.Sprint("fan citizen fail ", 300*w.scale)) },
	"a fan-out panics": func(w *town) { w.run(w.neighbor(), fmt.Sprint("fan citizen panic ", 100*w.scale)) },
	"large messages fill the connection": func(w *town) {
		for range 20 {
			w.run(w.neighbor(), "fan foreigner hang"+strings.Repeat("-", 30_000)+" 10")
		}
	},
	"senders hang at the job's receiver": func(w *town) {
		for range 60 * w.scale {
			w.run(w.neighbor(), "send foreigner/receiver hang 1")
		}
	},
	"a fan-in of large messages hangs": func(w *town) {
		for range 40 * w.scale {
			w.run(w.neighbor(), "send foreigner/hub hang"+strings.Repeat("-", 50_000)+" 1")
		}
	},
	"a fan-in keeps its hub busy": func(w *town) {
		for range 140 * w.scale {
			w.run(w.neighbor(), "send citizen/hub work 3")
		}
	},
	"a fan-in fails at the job's receiver": func(w *town) {
		for range 200 * w.scale {
			w.run(w.neighbor(), "send citizen/receiver fail 1")
		}
	},
	"messages panic at the job's receiver": func(w *town) {
		for range 30 * w.scale {
			w.run(w.neighbor(), "send citizen/receiver panic 1")
		}
	},
	"a sender fills the shard's outbox": func(w *town) {
		from := w.neighbor()
		for i := 0; i < longtests.Pick(1, 6); i++ {
			_ = w.at(from).Run(w.Context(), fmt.Sprintf("send nobody/%d hang %d", i, longtests.Pick(1000, saved.MaxOutbox)))
		}
	},
	"reminders hang": func(w *town) {
		for range 8 * w.scale * w.scale {
			w.run(w.neighbor(), "remind hang 100")
		}
	},
	"queries wait for a kind that is down": func(w *town) {
		kind := saved.KindOf("nobody", walletapi.WalletMethods, func(context.Context, walletapi.Funds) (walletapi.WalletServer, error) { return nil, nil })
		index := saved.IndexOf(kind, "cents", 1, byCents)
		for range 100 * w.scale {
			go func() {
				for range index.Find(w.Context(), w.node, saved.Query{}) {
				}
			}()
		}
	},
}

// A town is one run of TestBystander.
type town struct {
	*testing.T
	node      *vatwork.Node
	index     atomic.Pointer[saved.Index[walletapi.Funds]]
	scale     int
	over      chan struct{} // ends the methods that hang
	arrived   chan string   // the job's messages and reminders
	neighbors int
	cents     int64 // of the job's sender
}

func byCents(f walletapi.Funds) []saved.IndexKey { return []saved.IndexKey{{f.Cents}} }

// deploy starts a node. Citizens share the database, and foreigners are in a file.
func (w *town) deploy(sim *nodetest.Simulation, name, kindName string) {
	sim.Deploy(name, func(ctx context.Context, node *vatwork.Node) error {
		kind := saved.KindOf(kindName, walletapi.WalletMethods, func(_ context.Context, f walletapi.Funds) (walletapi.WalletServer, error) {
			return &citizen{state: f, town: w, node: node}, nil
		})
		var options saved.ServeOptions
		if kindName == "citizen" {
			options.Shared = sim.Database(node)
			w.index.Store(saved.IndexOf(kind, "cents", 1, byCents))
		}
		_, err := saved.Serve(ctx, node, options, kind)
		return err
	}, func(c *vatwork.Config) { c.Limits.CallBytes, c.Logger = 4<<20, slog.New(slog.DiscardHandler) })
}

func (w *town) at(address string) walletapi.Wallet { return walletapi.At(w.node, address) }

func (w *town) run(address, script string) {
	if err := w.at(address).Run(w.Context(), script); err != nil {
		w.Fatalf("%.50s: %v", script, err)
	}
}

// neighbor returns a new object in the shard of the job's sender.
func (w *town) neighbor() string {
	for {
		w.neighbors++
		if key := fmt.Sprint("neighbor", w.neighbors); storeapi.KeyID("citizen", key)[0] == storeapi.KeyID("citizen", "sender")[0] {
			return "citizen/" + key
		}
	}
}

// runJob takes each step of the job once. If limit is 0, they may take any time.
func (w *town) runJob(limit time.Duration) {
	step := func(name string, f func(context.Context) error) {
		ctx, cancel := context.WithTimeout(w.Context(), time.Minute)
		defer cancel()
		began := time.Now()
		if err := f(ctx); err != nil || limit > 0 && time.Since(began) > limit {
			w.Fatalf("the bystander's %s took %v: %v", name, time.Since(began), err)
		}
	}
	await := func(script string) func(context.Context) error {
		return func(ctx context.Context) error {
			if err := w.at("citizen/sender").Run(ctx, script); err != nil {
				return err
			}
			select {
			case <-w.arrived:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
	for _, to := range []string{"citizen/receiver", "foreigner/receiver"} {
		step("call to "+to, func(ctx context.Context) error { return w.at(to).Refund(ctx, 0) })
		step("message to "+to, await("send "+to+" arrive 1"))
	}
	step("reminder", await("remind arrive 1"))
	step("write and query", func(ctx context.Context) error {
		w.cents++
		if err := w.at("citizen/sender").Refund(ctx, 1); err != nil {
			return err
		}
		for _, err := range w.index.Load().Find(ctx, w.node, saved.Query{Equal: saved.IndexKey{w.cents}}) {
			return err
		}
		return errors.New("the query lacks the write")
	})
}

// A citizen runs scripts: a verb with its arguments, of which the last one is a count.
type citizen struct {
	walletapi.WalletServer
	state walletapi.Funds
	town  *town
	node  *vatwork.Node
}

func (c *citizen) Refund(ctx context.Context, cents int64) error {
	c.state.Cents += cents
	return saved.StartWrite(ctx, saved.Recipe(c.state))
}

func (c *citizen) OnReminder(ctx context.Context, name string) error {
	return c.Run(ctx, strings.TrimRight(name, "0123456789"))
}

func (c *citizen) Run(ctx context.Context, script string) error {
	words := strings.Fields(script)
	count, _ := strconv.Atoi(words[len(words)-1])
	switch strings.TrimRight(words[0], "-") {
	case "arrive":
		c.town.arrived <- script
	case "work":
		time.Sleep(200 * time.Millisecond)
	case "fail":
		return errors.New("on purpose")
	case "panic":
		panic("on purpose")
	case "hang":
		vat.Go(ctx)
		select {
		case <-c.town.over:
		case <-ctx.Done():
		}
	case "remind":
		var all []saved.Change
		for i := range count {
			all = append(all, saved.Reminder(fmt.Sprint(words[1], i), saved.Now(ctx)))
		}
		return saved.Write(ctx, all...)
	case "send", "fan":
		return saved.Write(ctx, saved.Send(func(sending context.Context) (err error) {
			for i := 0; i < count && err == nil; i++ {
				to := words[1]
				if words[0] == "fan" {
					to = fmt.Sprint(to, "/", saved.Key(ctx), ".", i)
				}
				err = walletapi.At(c.node, to).Run(sending, words[2])
			}
			return err
		}))
	}
	return nil
}
