package engine

//lint:file-ignore SA1019 These names are deprecated only for other modules.

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/internal/mailbox"
)

// A Pool is the runner of an actor whose children run its calls. The calls stay in the pool's own mailbox until they are done,
// and wait there until a worker is idle. So a slow worker holds up no other call, and they survive a restart of the whole pool.
type Pool struct {
	actor
	free    chan *binding  // workers without a call; those of an earlier instance of the pool have stopped
	waiting chan *Incoming // unbuffered: a call that waits for a worker
}

// A poolJob is the turn of a pool's call at a worker.
type poolJob struct {
	entry   mailbox.Entry
	call    *Incoming
	worker  *binding
	isFreed atomic.Bool
}

// NewPool is like NewActor, for a pool of size workers.
func NewPool(e *Engine, h *actors.Host, size int) (*Ref, *Pool) {
	p := &Pool{actor: actor{h}, free: make(chan *binding, size), waiting: make(chan *Incoming)}
	return newHosted(e, h, p), p
}

// SetWorkers replaces the workers. The pool's constructor calls it, so the earlier workers have stopped.
func (p *Pool) SetWorkers(workers []*actors.Host) {
	for len(p.free) > 0 {
		select {
		case <-p.free:
		default: // forward has taken the last one.
		}
	}
	for _, h := range workers {
		p.offer(bindingOf(h))
	}
}

// offer lets a worker take another call.
func (p *Pool) offer(worker *binding) {
	select {
	case p.free <- worker:
	default: // Workers that have stopped take up room, until forward drops them.
		go func() {
			select {
			case p.free <- worker:
			case <-worker.runner.(actor).Broken():
			}
		}()
	}
}

// offerInTurn offers a worker that runs a timer or restarts, once that is over. A call that waits then gets the very next turn,
// so timers can't starve the pool.
func (p *Pool) offerInTurn(worker *binding) {
	worker.runner.(actor).InTurn(func() {
		select {
		case m := <-p.waiting:
			worker.start(worker.box.PutFirst(assign(m, worker)))
		default:
			p.offer(worker)
		}
	})
}

func assign(m *Incoming, worker *binding) *mailbox.Entry {
	j := &poolJob{call: m, worker: worker}
	j.entry = mailbox.Entry{Work: j, Kind: mailbox.Callback}
	m.job.Store(j)
	return &j.entry
}

// forward waits for an idle worker, and gives it m. It reports false if m is a callback of the pool itself, or has to fail:
// because its caller has given up, or the pool has stopped.
func (p *Pool) forward(m *Incoming) bool {
	if d := m.direct(); d != nil && d.callback != nil {
		p.awaitCalls()
		return false
	} else if d != nil && d.message != nil {
		d.message.tie()
	}
	m.binding.box.Detach(&m.entry)
	for before := m.job.Load(); ; m.job.Store(before) {
		var worker *binding
		select {
		case worker = <-p.free:
		default:
			select {
			case worker = <-p.free:
			case p.waiting <- m:
				return true
			case <-p.Broken():
				return false
			case <-m.Done():
				return false
			}
		}
		h := worker.runner.(actor)
		switch {
		case p.Err() != nil:
			return false
		case h.IsEnding():
			continue
		case h.IsServing():
			if duty, isPut := worker.box.PutIfIdle(assign(m, worker)); isPut {
				worker.start(duty)
				return true
			}
		}
		p.offerInTurn(worker)
	}
}

// awaitCalls waits for the calls that the workers run, unless they have called Go. So a callback of the pool comes after the
// earlier calls, like that of any actor.
func (p *Pool) awaitCalls() {
	for _, work := range bindingOf(p.Host).box.Running() {
		if m := callOf(work); m != nil && m.job.Load() != nil && !m.wentOn.Load() {
			<-m.Done()
		}
	}
}

// end ends the job of a method that has returned.
func (j *poolJob) end() {
	j.worker.box.Done(&j.entry)
	j.freeWorker()
}

func (j *poolJob) freeWorker() {
	if !j.isFreed.Swap(true) && j.worker.runner.(actor).Err() == nil {
		j.call.binding.runner.(*Pool).offer(j.worker)
	}
}

// takeBack forwards m again if its worker has stopped before the method began, because the pool restarts. It blocks only
// the mailbox of that worker. Later calls may overtake m.
func (p *Pool) takeBack(m *Incoming) bool {
	j := m.job.Load()
	if j == nil || j.worker.runner.(actor).Err() == nil || m.instance.Load() != nil || m.Err() != nil {
		return false
	}
	j.end()
	return p.forward(m)
}

// run fails a call that forward has found no worker for.
func (p *Pool) run(ctx context.Context, _ *Incoming) error {
	if err := p.Err(); err != nil {
		return err
	}
	return ctx.Err()
}

// Holdup implements runner.
func (p *Pool) Holdup() string {
	if holdup := p.Host.Holdup(); holdup != "" || len(p.free) > 0 || len(bindingOf(p.Host).running()) == 0 {
		return holdup
	}
	return fmt.Sprintf("all %d workers of %s are busy", cap(p.free), p.Name())
}
