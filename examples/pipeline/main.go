// Command pipeline hands a reference off while calls are pipelined on it. Alice calls foo, bar and creek without waiting in
// between. Bob answers foo with a promise, which turns out to be an actor of Carol's, so she runs the other two.
//
// Without an argument, it starts all three nodes, and runs the chain once. With alice, bob or carol, it runs that node until it is
// stopped, and Alice repeats the chain. Flags follow the name, and "carol --help" lists them.
package main

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/settings"
	"github.com/vatwork/vatwork/vat"
)

//go:generate go run github.com/vatwork/vatwork/cmd/vatgen pipeline.capnp

// chain sends three calls at once. Foo and Bar return references without waiting, and only Creek waits for its result.
func chain(ctx context.Context, bob BobAPI) (string, error) {
	return bob.Foo(ctx).Bar(ctx, "first").Creek(ctx, "water")
}

type broker struct{ node *vatwork.Node }

// Foo returns a promise, and looks up Carol's actor afterward. Calls on the promise wait at Bob until then.
func (b broker) Foo(ctx context.Context) (CapBla, error) {
	fmt.Println("bob:   foo returns a promise")
	promise, resolver := vat.NewPromise[CapBla](b.node.Vat())
	go func() {
		bla, err := vatwork.Lookup[CapBla](context.WithoutCancel(ctx), b.node, "bla") // ctx ends when Foo returns.
		if err != nil {
			resolver.Reject(err)
			return
		}
		defer bla.Release()
		fmt.Println("bob:   resolves it to carol's actor")
		resolver.Fulfill(bla)
	}()
	return vat.Give(ctx, promise), nil // Bob doesn't keep it.
}

// capBla is Carol's actor. After a panic, newCapBla runs again.
type capBla struct{ calls int }

func newCapBla(context.Context, vat.Actor) (CapBlaServer, error) { return new(capBla), nil }

func (b *capBla) Bar(ctx context.Context, arg string) (CapBar, error) {
	fmt.Printf("carol: bar(%q)\n", arg)
	b.calls++
	return vat.Give(ctx, NewCapBar(capBar{fmt.Sprintf("%s #%d", arg, b.calls)})), nil
}

// A capBar is the result of one call of Bar. It lives until Alice drops it.
type capBar struct{ name string }

func (b capBar) Creek(_ context.Context, arg string) (string, error) {
	fmt.Printf("carol: creek(%q)\n", arg)
	return arg + " of " + b.name, nil
}

func carol(ctx context.Context, node *vatwork.Node) error {
	bla, err := vat.SpawnActor[CapBla](node.Vat(), CapBlaMethods, newCapBla, vat.Named("bla"))
	if err != nil {
		return err
	}
	return vatwork.Publish(ctx, node, "bla", bla, vatwork.WithSchema(RegisterSchema))
}

func bob(ctx context.Context, node *vatwork.Node) error {
	return vatwork.Publish(ctx, node, "bob", NewBobAPI(broker{node}), vatwork.WithSchema(RegisterSchema))
}

// alice runs the chain every two seconds, so that a trace or a dashboard always has one to show.
func alice(ctx context.Context, node *vatwork.Node) error {
	node.Vat().AddSchemas(RegisterSchema) // for the methods' names in traces
	bob := vatwork.Find[BobAPI](node, "bob")
	for ctx.Err() == nil {
		if err := ask(ctx, bob); err != nil && ctx.Err() == nil {
			fmt.Println("alice: failed:", err)
		}
		select {
		case <-time.After(2 * time.Second):
		case <-ctx.Done():
		}
	}
	return nil
}

func ask(ctx context.Context, bob BobAPI) error {
	fmt.Println("alice: sends the chain")
	text, err := chain(ctx, bob)
	if err == nil {
		fmt.Printf("alice: gets %q\n", text)
	}
	return err
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	run := runAll
	if len(os.Args) > 1 {
		run = runOne
	}
	if err := run(ctx); err != nil {
		log.Fatal(err)
	}
}

// runOne runs the node that the command line names. It joins the other two if they run on this machine. Its data directory has
// its private key, so keep that out of Git.
func runOne(ctx context.Context) error {
	usage := errors.New("usage: pipeline [alice|bob|carol [flags]]")
	name := os.Args[1]
	role := map[string]func(context.Context, *vatwork.Node) error{"alice": alice, "bob": bob, "carol": carol}[name]
	if role == nil {
		return usage
	}
	cfg := settings.Parse(vatwork.Config{Cluster: "pipeline", Name: name, Data: "data/" + name})
	if flag.NArg() > 1 {
		return usage
	}
	node, err := vatwork.Start(ctx, cfg)
	if err != nil {
		return err
	}
	if err := role(ctx, node); err != nil {
		return errors.Join(err, node.Close())
	}
	return node.Run(ctx)
}

// runAll runs the chain once, on three nodes in this process. A new gossip key keeps them apart from all other nodes.
func runAll(ctx context.Context) (err error) {
	dir, err := os.MkdirTemp("", "pipeline")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	key := make([]byte, 32)
	rand.Read(key)
	cfg := vatwork.Config{GossipKey: filepath.Join(dir, "gossip.key")}
	if err := os.WriteFile(cfg.GossipKey, []byte(base64.StdEncoding.EncodeToString(key)), 0o600); err != nil {
		return err
	}
	slog.SetLogLoggerLevel(slog.LevelWarn)
	nodes := map[string]*vatwork.Node{}
	for _, name := range []string{"carol", "bob", "alice"} {
		cfg.Name, cfg.Data = name, filepath.Join(dir, name)
		if nodes[name], err = vatwork.Start(ctx, cfg); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, nodes[name].Close()) }()
		cfg.Join = append(cfg.Join, nodes[name].Member().GossipAddr())
	}
	if err := errors.Join(carol(ctx, nodes["carol"]), bob(ctx, nodes["bob"])); err != nil {
		return err
	}
	return ask(ctx, vatwork.Find[BobAPI](nodes["alice"], "bob"))
}
