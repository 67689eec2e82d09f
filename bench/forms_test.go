//go:build unix

package main

import (
	"cmp"
	"context"
	"log/slog"
	"syscall"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/bench/wire"
	"github.com/vatwork/vatwork/vat"
)

// BenchmarkForms measures the CPU time of one-way messages and stream items in the forms that programs use. Compare each with the
// row find. The nodes share this process, and serve metrics.
func BenchmarkForms(b *testing.B) {
	hook := func(ctx context.Context, _ vat.ClientCall) (context.Context, func(error)) { return ctx, func(error) {} }
	client := func(ctx context.Context, _ vat.ClientCall, next func(context.Context) error) error { return next(ctx) }
	server := func(ctx context.Context, _ vat.ServerCall, next func(context.Context) error) error { return next(ctx) }
	for _, c := range []struct {
		cfg   vatwork.Config
		forms []string
	}{
		{vatwork.Config{}, []string{"find", "lookup", "balanced", "narrowed", "refs", "2KiB", "8KiB", "64KiB"}},
		{vatwork.Config{CallHooks: []vat.CallHook{hook}}, []string{"hook"}},
		{vatwork.Config{ClientInterceptors: []vat.ClientInterceptor{client}}, []string{"client-interceptor"}},
		{vatwork.Config{ServerInterceptors: []vat.ServerInterceptor{server}}, []string{"server-interceptor"}},
	} {
		for _, form := range c.forms {
			b.Run(form, func(b *testing.B) {
				cfg := c.cfg
				host := startWithMetrics(b, "host", cfg)
				if err := vatwork.Publish(b.Context(), host, "inbox", spawnInbox(b, host), vatwork.InGroup()); err != nil {
					b.Fatal(err)
				}
				cfg.Join = []string{host.Member().GossipAddr()}
				peer := startWithMetrics(b, "peer", cfg)
				b.Run("local message", func(b *testing.B) { measureForm(b, host, form, false) })
				b.Run("remote message", func(b *testing.B) { measureForm(b, peer, form, false) })
				if form != "refs" {
					b.Run("remote item", func(b *testing.B) { measureForm(b, peer, form, true) })
				}
			})
		}
	}
}

type inbox struct{ count uint32 }

func (x *inbox) Note(context.Context, []byte) error    { x.count++; return nil }
func (x *inbox) Item(context.Context, []byte) error    { x.count++; return nil }
func (x *inbox) Count(context.Context) (uint32, error) { return x.count, nil }

func (x *inbox) Meet(ctx context.Context, a, b, c wire.Inbox) error {
	a.Release()
	b.Release()
	c.Release()
	return x.Note(ctx, nil)
}

func spawnInbox(b *testing.B, at *vatwork.Node) wire.Inbox {
	x, err := vat.Spawn[wire.Inbox](at.Vat(), wire.InboxMethods, func() wire.InboxServer { return new(inbox) })
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(x.Release)
	return x
}

func startWithMetrics(b *testing.B, name string, cfg vatwork.Config) *vatwork.Node {
	cfg.Name, cfg.Data, cfg.Open = name, b.TempDir(), true
	cfg.Metrics, cfg.Logger = "127.0.0.1:0", slog.New(slog.DiscardHandler)
	node, err := vatwork.Start(b.Context(), cfg)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = node.Close() })
	return node
}

func measureForm(b *testing.B, from *vatwork.Node, form string, isStream bool) {
	ctx, own := b.Context(), spawnInbox(b, from)
	x, err := vatwork.Lookup[wire.Inbox](ctx, from, "inbox")
	switch {
	case err != nil, form == "lookup":
	case form == "balanced":
		x = vatwork.FindBalanced[wire.Inbox](from, "inbox")
	case form == "narrowed":
		x, _, err = vat.Narrow(ctx, from.Vat(), x, vat.Only(wire.InboxMethods))
	default:
		x = vatwork.Find[wire.Inbox](from, "inbox")
	}
	data := make([]byte, cmp.Or(map[string]int{"2KiB": 2 << 10, "8KiB": 8 << 10, "64KiB": 64 << 10}[form], 16))
	before, errBefore := x.Count(ctx)
	oneWay, began := vat.OneWay(ctx), processTime()
	for err = cmp.Or(err, errBefore); b.Loop(); {
		switch {
		case err != nil:
			b.Fatal(err)
		case isStream:
			err = x.Item(ctx, data)
		case form == "refs":
			err = x.Meet(oneWay, own, own, own)
		default:
			err = x.Note(oneWay, data)
		}
	}
	after := before
	for err == nil && int(after-before) < b.N && from.Vat().DeadLetters() == 0 { // A balanced reference keeps no order.
		after, err = x.Count(ctx)
	}
	b.ReportMetric(float64(processTime()-began)/float64(b.N), "cpu-ns/op")
	if err != nil || int(after-before) != b.N {
		b.Fatalf("%d of %d have run, error %v", after-before, b.N, err)
	}
}

func processTime() time.Duration {
	var used syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &used) // fails only for invalid arguments
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
