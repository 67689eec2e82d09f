package node

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
)

type tenantCounter struct{ n *atomic.Int32 }

func (c tenantCounter) Update(ctx context.Context, _ uint32) error {
	if time.Sleep(time.Millisecond); vat.Metadata(ctx)["tenant"] == "7" {
		c.n.Add(1)
	}
	return nil
}

// A small mailbox doesn't refuse the one-way messages that come through the control socket, and they keep their metadata.
func TestLocalClientFillsMailbox(t *testing.T) {
	data := t.TempDir()
	node := nodetest.New(t).Start("host", func(cfg *vatwork.Config) { cfg.Data = data })
	var ran atomic.Int32
	x, err := vat.Spawn[ticker.Subscriber](node.Vat(), ticker.SubscriberMethods, func() ticker.SubscriberServer { return tenantCounter{&ran} },
		vat.Admitting(actors.Admission{Calls: 4}))
	if err == nil {
		err = vatwork.Publish(t.Context(), node, "counter", x)
	}
	if err != nil {
		t.Fatal(err)
	}
	client, err := vatwork.Dial(t.Context(), vatwork.ClientConfig{Data: data, Metadata: map[string]string{"tenant": "7"}, Grace: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	counter := vatwork.Find[ticker.Subscriber](client, "counter")
	for range 200 {
		if err := counter.Update(vat.OneWay(t.Context()), 1); err != nil {
			t.Error(err)
		}
	}
	if err := client.Close(); err != nil || ran.Load() != 200 {
		t.Errorf("Close() = %v, and %d of 200 messages have run", err, ran.Load())
	}
}
