package fair

import (
	"context"
	"math"
	"sync"
	"time"
)

// A Gate bounds the objects that background work keeps active. Each takes one place, however many tasks it has, and the place
// counts against the sender of its first task.
//
// A task for an object that has a place waits for its turn like any other. So on a full node, busy objects drain and make room.
type Gate struct {
	mu        sync.Mutex
	scheduler *Scheduler
	objects   map[string]*place
}

type place struct {
	Ticket
	tasks int
}

// NewGate returns a gate for a number of objects. One group gets at most five eighths of them.
func NewGate(objects int) *Gate {
	g := &Gate{objects: map[string]*place{}}
	g.scheduler = New(Config{
		Lock: &g.mu, Places: objects, SendersLeave: objects / 5, GroupLeaves: objects * 3 / 8,
		Burst: math.MaxInt, MayStart: func() bool { return true },
	})
	return g
}

// A Pass lets a task keep an object active.
type Pass struct {
	gate    *Gate
	object  string
	place   *place // its own while it waits, and then the object's
	began   time.Time
	started chan struct{} // nil unless it has had to wait
}

// Enter waits for a task's turn, or until one of the contexts ends. After a success, the caller must call Leave.
func (g *Gate) Enter(ctx, other context.Context, from Party, group, object string) (*Pass, error) {
	p := &Pass{gate: g, object: object, place: new(place)}
	g.mu.Lock()
	g.scheduler.Add(&p.place.Ticket, from, Party{Kind: group}, p)
	if !p.began.IsZero() {
		g.mu.Unlock()
		return p, nil
	}
	p.started = make(chan struct{})
	g.mu.Unlock()
	select {
	case <-p.started:
		return p, nil
	case <-ctx.Done():
	case <-other.Done():
		ctx = other
	}
	p.Leave()
	return nil, context.Cause(ctx)
}

// Start implements Task.
func (p *Pass) Start(bool) (places int) {
	if shared := p.gate.objects[p.object]; shared != nil {
		p.place = shared
	} else {
		p.gate.objects[p.object], places = p.place, 1
	}
	p.place.tasks++
	p.began = time.Now()
	if p.started != nil {
		close(p.started)
	}
	return places
}

// ShouldYield reports whether a task of several steps should leave, and enter again for the next one.
func (p *Pass) ShouldYield() bool {
	if time.Since(p.began) < SlowAfter {
		return false
	}
	p.gate.mu.Lock()
	defer p.gate.mu.Unlock()
	return p.gate.scheduler.isFull()
}

// Leave ends the task.
func (p *Pass) Leave() {
	g := p.gate
	g.mu.Lock()
	defer g.mu.Unlock()
	if !p.began.IsZero() {
		p.place.tasks--
		if p.place.tasks > 0 {
			return
		}
		delete(g.objects, p.object)
	}
	g.scheduler.Done(&p.place.Ticket)
}
