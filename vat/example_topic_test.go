package vat_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/examples/game/gameapi"
	"github.com/vatwork/vatwork/vat"
)

// copyLog publishes a job's output, and then how the job has ended.
func copyLog(log *vat.Topic[string], output io.Reader, wait func() error) {
	lines := bufio.NewScanner(output)
	for lines.Scan() {
		log.Publish(lines.Text())
	}
	log.Close(errors.Join(lines.Err(), wait()))
}

// A log tail: a reader that comes late gets the last lines, and learns how the job has ended.
func ExampleTopic() {
	log := &vat.Topic[string]{Keep: 2}
	copyLog(log, strings.NewReader("fetching\ncompiling\nlinking\n"), func() error { return errors.New("exit status 1") })

	reader := gameapi.SpectatorFunc(func(_ context.Context, line string) error {
		fmt.Println(line)
		return nil
	})
	fmt.Println(log.Subscribe(context.Background(), reader.See))
	// Output:
	// compiling
	// linking
	// exit status 1
}

// mirror copies a remote topic to a local one, and then closes that with the reason why its subscription has ended. A
// closed topic stays closed, so subscribe again with a new one.
func mirror(ctx context.Context, remote ticker.Ticker, local *vat.Topic[uint32]) {
	feed := ticker.SubscriberFunc(func(_ context.Context, price uint32) error {
		local.Publish(price)
		return nil
	})
	defer feed.Release()
	local.Close(remote.Subscribe(ctx, feed))
}

// A node with many subscribers mirrors the topic, so that each value crosses the network once.
func ExampleTopic_SubscribeOneWay() {
	// On the publisher's node:
	prices := &vat.Topic[uint32]{Keep: 2}
	exchange := ticker.TickerFunc(func(ctx context.Context, s ticker.Subscriber) error {
		return prices.SubscribeOneWay(ctx, s.Update)
	})
	prices.Publish(100)
	prices.Publish(101)
	prices.Close(nil)

	// On each node with subscribers:
	ctx, local := context.Background(), &vat.Topic[uint32]{Keep: 2}
	go mirror(ctx, exchange, local)
	display := ticker.SubscriberFunc(func(_ context.Context, price uint32) error {
		fmt.Println(price)
		return nil
	})
	fmt.Println(local.SubscribeOneWay(ctx, display.Update))
	// Output:
	// 100
	// 101
	// <nil>
}
