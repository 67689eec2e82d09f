package programs

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork"
)

// A visitor is a client whose subscription runs in a goroutine of the ticker, and not in a call. It leaves between two bursts.
type visitor struct {
	*world
	hasLeft atomic.Bool // for long enough that no value should arrive
}

func (v *visitor) Tick(context.Context, int64) error {
	if v.hasLeft.Load() {
		v.add("visitor.late", 1)
	}
	time.Sleep(2 * v.Pace)
	return nil
}

// A lobby is a Ticker that subscribes the visitor in a goroutine, and returns.
type lobby struct {
	*ticker
	leave chan func() // gets the function that ends the subscription
}

func (l lobby) Subscribe(ctx context.Context, listener Listener) error {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	l.leave <- cancel
	go func() { _ = l.serve(ctx, &l.forVisitor, listener) }()
	return nil
}

// visit plays the visitor, and measures what it still gets after leaving, and the dead letters at the ticker's node.
func (w *world) visit() {
	defer w.locked(func() { w.open-- })
	host, client, v := w.sim.Node(w.hostName(0)), w.sim.Dial("visitor"), &visitor{world: w}
	l := lobby{&ticker{world: w}, make(chan func(), 1)}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if vatwork.Publish(ctx, host, "lobby", NewTicker(l)) != nil || vatwork.Find[Ticker](client, "lobby").Subscribe(ctx, NewListener(v)) != nil {
		return // The node has stopped.
	}
	w.add("visitor.late", 0)
	time.Sleep(5 * time.Second)
	if w.Visitor == "disconnects" {
		cancel()
		_ = client.Vat().Shutdown(ctx) // aborts
	} else {
		(<-l.leave)()
		time.AfterFunc(2*time.Second, func() { v.hasLeft.Store(true) })
	}
	time.Sleep(7 * time.Second)
	w.add("visitor.dead-letters", int(host.Vat().DeadLetters()))
}
