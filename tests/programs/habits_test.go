package programs

import (
	"context"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/vat"
)

// habits lists the ways in which the front end's cart passes orders on to the hosts' shop. It never uses the call's result.
var habits = []string{"unused-result", "defer-cancel", "timeout-interceptor", "start", "none"}

// limitTime is the usual server interceptor for a time limit. No method reaches it.
func limitTime(ctx context.Context, _ vat.ServerCall, next func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, 24*time.Hour)
	defer cancel()
	return next(ctx)
}

type shop struct{ *world }

func (s shop) Order(context.Context) (Ledger, error) {
	time.Sleep(50 * time.Millisecond)
	s.add("orders.lost", -1)
	return NewLedger(ledger{}), nil
}

type cart struct {
	*world
	shop Cart
}

func (c cart) Record(ctx context.Context) error {
	switch c.Habit {
	case "defer-cancel":
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		c.shop.Order(ctx)
	case "start":
		vat.Start(ctx, func(ctx context.Context) error { return c.shop.Order(ctx).Record(ctx) })
	default:
		c.shop.Order(ctx)
	}
	return nil
}

// startOrders gives the cart bursts of orders. Each must reach the shop, or become a dead letter.
func (w *world) startOrders() {
	if w.Habit == "none" || w.Habit == "" {
		return
	}
	to := cart{w, vatwork.Find[Cart](w.front, "shop")}
	actor, err := vat.SpawnActor[Ledger](w.front.Vat(), LedgerMethods, func(context.Context, vat.Actor) (LedgerServer, error) { return to, nil })
	w.count("orders.failed-calls", err)
	w.front.Vat().Observe(vat.Observer{DeadLetter: func(d vat.DeadLetter) {
		if d.Method.MethodName == "order" || d.Method.MethodName == "record" {
			w.add("orders.lost", -1)
		}
	}})
	w.locked(func() { w.open++ })
	go func() {
		defer w.locked(func() { w.open-- })
		for range 4 {
			for range 5 {
				ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
				if actor.Record(ctx) == nil {
					w.add("orders.lost", 1)
				}
				cancel()
			}
			time.Sleep(2 * time.Second)
		}
		time.Sleep(10 * time.Second)
		w.locked(func() { w.Measures["orders.lost"] = max(w.Measures["orders.lost"], 0) }) // A dead letter may have run, too.
	}()
}
