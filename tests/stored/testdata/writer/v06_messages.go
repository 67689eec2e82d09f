//go:build since_e613751a

package main

import (
	"context"
	"errors"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

var isStuck = make(chan struct{})

func (n *note) Receive(ctx context.Context, line string) error {
	if line == "running" {
		isStuck <- struct{}{}
		select {}
	}
	n.Lines = append(n.Lines, line)
	return saved.Write(ctx, saved.Recipe(n.State))
}

// messagesHaveKeys is cleared by the versions that refuse a message with an idempotency key.
var messagesHaveKeys = true

func init() {
	configure = append(configure, func(c *vatwork.Config) {
		c.CallHooks = []vat.CallHook{func(ctx context.Context, _ vat.ClientCall) (context.Context, func(error)) {
			return vat.WithMetadata(ctx, "token", "old"), nil
		}}
	})
	in("main", func() {
		to := at("note", "receiver")
		write(at("note", "sender"), saved.Send(func(ctx context.Context) error { return to.Receive(ctx, "delivered") }))
		until(func() bool { return len(must(to.Read(ctx))) == 1 })
	})
	in("crash", interruptDelivery)
}

// interruptDelivery blocks a batch of messages at its second one. The first has then taken effect, and is still in the outbox.
// An earlier message to another object in the same shard is blocked, too, so the delivered numbers have a gap.
func interruptDelivery() {
	to, neighbor := at("note", "receiver"), at("note", "neighbor 26")
	write(at("note", "sender"), saved.Send(func(ctx context.Context) error { return neighbor.Receive(ctx, "running") }))
	<-isStuck
	write(at("note", "sender"), saved.Send(func(ctx context.Context) error {
		if !messagesHaveKeys {
			return errors.Join(to.Receive(ctx, "unconfirmed"), to.Receive(ctx, "running"), to.Receive(ctx, "keyed"))
		}
		keyed := vat.WithIdempotencyKey(ctx, "message")
		return errors.Join(to.Receive(ctx, "unconfirmed"), to.Receive(ctx, "running"),
			to.Receive(keyed, "keyed"), to.Receive(keyed, "same key"))
	}))
	<-isStuck
	time.Sleep(time.Second) // for the first one's commit
}
