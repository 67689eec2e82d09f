package engine

import (
	"fmt"

	"github.com/vatwork/vatwork/actors"
)

// A Pool is the runner of an actor whose children run its calls. The calls wait in the pool's own queue until a worker is
// idle, so a slow worker holds up no other call, and they survive a restart of the whole pool.
type Pool struct {
	actor
	idle chan *binding // workers; those of an earlier instance of the pool have stopped
}

// NewPool is like NewActor, for a pool of size workers.
func NewPool(e *Engine, h *actors.Host, size int) (*Ref, *Pool) {
	p := &Pool{actor: actor{h}, idle: make(chan *binding, size)}
	return newHosted(e, h, p), p
}

// SetWorkers replaces the workers. The pool's constructor calls it, so the earlier workers have stopped.
func (p *Pool) SetWorkers(workers []*actors.Host) {
	for len(p.idle) > 0 {
		select {
		case <-p.idle:
		default: // forward has taken the last one.
		}
	}
	for _, h := range workers {
		p.offerWhenIdle(bindingOf(h))
	}
}

// offerWhenIdle lets a worker take another call once its current one has returned or has called Go, and it has restarted
// if it had to.
func (p *Pool) offerWhenIdle(worker *binding) {
	worker.runner.(actor).InTurn(func() { p.idle <- worker })
}

// forward waits for an idle worker, and moves m to its queue. It reports false if m is a callback of the pool itself, or
// has to fail: because its caller has given up, or the pool has stopped.
func (p *Pool) forward(m *Incoming) bool {
	if d := m.direct(); d != nil && d.callback != nil {
		return false
	}
	for {
		var worker *binding
		select {
		case worker = <-p.idle:
		default:
			select {
			case worker = <-p.idle:
			case <-p.Broken():
				return false
			case <-m.Done():
				return false
			}
		}
		if p.Err() != nil {
			return false
		}
		// An idle worker may be out of service by now. The call would be delayed there, or stop with it.
		switch h := worker.runner.(actor); {
		case h.IsEnding():
		case !h.IsServing():
			p.offerWhenIdle(worker)
		default:
			m.at().queue.latest.CompareAndSwap(&m.entry, nil)
			m.worker = worker
			worker.enqueueDirect(&m.entry)
			p.offerWhenIdle(worker)
			return true
		}
	}
}

// takeBack forwards m again if its worker has stopped before the method began, because the pool restarts. It blocks only
// the queue of that worker. Later calls may overtake m.
func (p *Pool) takeBack(m *Incoming) bool {
	hasStopped := m.worker.runner.(actor).Err() != nil
	return hasStopped && m.instance.Load() == nil && m.Err() == nil && p.forward(m)
}

// run fails a call that forward has found no worker for.
func (p *Pool) run(m *Incoming) error {
	if err := p.Err(); err != nil {
		return err
	}
	return m.Err()
}

// Holdup implements runner.
func (p *Pool) Holdup() string {
	if holdup := p.Host.Holdup(); holdup != "" || bindingOf(p.Host).Blocked() == 0 {
		return holdup
	}
	return fmt.Sprintf("all %d workers of %s are busy", cap(p.idle), p.Name())
}
