// Command fanout is one of the nodes alice, bob and carol, each of which sends one-way messages to many actors of the others.
//
//	fanout NAME DATA [GOSSIP]
//
// It prints its gossip address, and then "done" once its actors have got all messages in order, and its own last ones have failed.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/vat"
)

const (
	actorsPerPeer, messages               = 300, 20
	enough                  vat.ErrorCode = "enough"
)

var pending sync.WaitGroup

type receiver struct{ last uint32 }

func (r *receiver) Update(_ context.Context, n uint32) error {
	r.last++
	if n != r.last {
		log.Fatalf("got message %d, want %d", n, r.last)
	}
	if n < messages {
		return nil
	}
	pending.Done()
	return enough
}

func main() {
	time.AfterFunc(5*time.Minute, func() { log.Fatal("messages or dead letters are missing") })
	ctx, name := context.Background(), os.Args[1]
	node, err := vatwork.Start(ctx, vatwork.Config{
		Name: name, Data: os.Args[2], Join: os.Args[3:], Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0", Open: true,
		Logger: slog.New(slog.DiscardHandler),
	})
	check(err)
	fmt.Println(node.Member().GossipAddr())
	subscribers := make(chan ticker.Subscriber, 2*actorsPerPeer)
	pending.Add(2 * cap(subscribers))
	node.Vat().Observe(vat.Observer{DeadLetter: func(d vat.DeadLetter) {
		if !errors.Is(d.Err, enough) {
			log.Fatal(d.Err)
		}
		pending.Done()
	}})
	check(vatwork.Publish(ctx, node, name, ticker.TickerFunc(func(_ context.Context, s ticker.Subscriber) error {
		subscribers <- s
		return nil
	})))
	for _, peer := range []string{"alice", "bob", "carol"} {
		if peer != name {
			subscribe(ctx, node, vatwork.Find[ticker.Ticker](node, peer))
		}
	}
	all := make([]ticker.Subscriber, cap(subscribers))
	for i := range all {
		all[i] = <-subscribers
	}
	for n := range uint32(messages) {
		for _, s := range all {
			check(s.Update(vat.OneWay(ctx), n+1))
		}
	}
	pending.Wait()
	fmt.Println("done")
	_, _ = io.Copy(io.Discard, os.Stdin)
}

func subscribe(ctx context.Context, node *vatwork.Node, to ticker.Ticker) {
	check(vatwork.Ready(ctx, to))
	for range actorsPerPeer {
		s, err := vat.Spawn[ticker.Subscriber](node.Vat(), ticker.SubscriberMethods, func() ticker.SubscriberServer { return new(receiver) })
		check(errors.Join(err, to.Subscribe(vat.OneWay(ctx), s)))
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
