package host

import (
	"time"

	"github.com/vatwork/vatwork/actors"

	"github.com/vatwork/vatwork/internal/base/propsactor"
)

// A propsHost is a Host whose child is the protoactor actor of vat.SpawnProps. Package internal/base/propsactor documents
// its methods.
type propsHost Host

func (p *propsHost) Attach(a *propsactor.Actor) {
	p.mu.Lock()
	defer p.mu.Unlock()
	(*Host)(p).restartsLocked().props = a
}

func (p *propsHost) Attached() *propsactor.Actor {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.extras == nil || p.extras.restarts == nil {
		return nil
	}
	return p.extras.restarts.props
}

func (p *propsHost) Fail(reason any) {
	h := (*Host)(p)
	h.fail(h.latest(), reason)
}

func (p *propsHost) Stop() { (*Host)(p).Stop(nil) }

func (p *propsHost) MayRestart(isNew bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := (*Host)(p).restartsLocked()
	if r.hasGivenUp || p.settings.policy.On != actors.Restart {
		return false
	}
	if isNew {
		_, ok := r.budget.spend(time.Now())
		return ok
	}
	return true
}

func (p *propsHost) HasWork() bool { return (*Host)(p).admitsCallbacks() }

func (p *propsHost) AsShutdown(f func()) {
	if q, ok := (*Host)(p).Queue().(vatQueue); ok {
		q.AsShutdown(f)
	} else {
		f()
	}
}

func (p *propsHost) ShutdownPanicked() {
	if q, ok := (*Host)(p).Queue().(vatQueue); ok {
		q.ShutdownPanicked()
	}
}

// finishAfter stops the host's protoactor actor, and then finishes the host's own stop. That counts as a Shutdown method. It can't
// be that of an instance, because a host that stops during its backoff has none.
func (h *Host) finishAfter(a *propsactor.Actor) {
	endCleanup := func(<-chan struct{}) {}
	if q, ok := h.Queue().(vatQueue); ok {
		endCleanup = q.BeginCleanup()
	}
	go func() {
		endCleanup(h.Scope().shutDown(a.Shutdown, h.settings.policy.StopTimeout))
		h.finishNow()
	}()
}
