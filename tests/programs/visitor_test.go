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

func (t *ticker) Join(ctx context.Context, listener Listener) error {
	ctx, t.leave = context.WithCancel(context.WithoutCancel(ctx))
	go func() { _ = t.serve(ctx, &t.forVisitor, listener) }()
	return nil
}

func (t *ticker) Leave(context.Context) error {
	if t.leave != nil { // The ticker may have restarted.
		t.leave()
	}
	return nil
}

// visit plays the visitor, and measures what it still gets after leaving, and the dead letters at the ticker's node.
func (w *world) visit() {
	defer w.locked(func() { w.open-- })
	host, client, v := w.sim.Node(w.hostName(0)), w.sim.Dial("visitor"), &visitor{world: w}
	source := vatwork.Find[Ticker](client, "ticker")
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	w.add("visitor.late", 0)
	_ = source.Join(ctx, NewListener(v)) // An actor is gone with its node.
	time.Sleep(5 * time.Second)
	if w.Visitor == "disconnects" {
		_ = client.Vat().Close()
	} else if source.Leave(ctx) == nil {
		time.AfterFunc(2*time.Second, func() { v.hasLeft.Store(true) })
	}
	time.Sleep(7 * time.Second)
	w.add("visitor.dead-letters", int(host.Vat().DeadLetters()))
}
