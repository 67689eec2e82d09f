package host

import (
	"slices"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/vatwork/vatwork/internal/base/propsactor"
)

// A process is a Host as protoactor sees it: messages to the actor's PID arrive here. It replaces protoactor's own
// context and mailbox, which would free the actor's name and tell its watchers before the instance has shut down.
type process struct {
	host *Host
	id   string // in the process registry

	watchers     *watchers // nil before the first Watch; guarded by host.mu
	isTerminated bool      // guarded by host.mu
	depth        uint8     // 0 for a top-level actor
}

var _ actor.Process = (*process)(nil)

type watchers struct {
	all        []*actor.PID
	ofInstance []*actor.PID // wait only for the end of the current instance; see process.expectStop
}

// A responder is an Owner that answers requests to the actor's PID.
type responder interface {
	// Responder returns a function that computes the response to msg, or nil if msg is unknown.
	Responder(h *Host, msg any) func() any
}

// SendUserMessage implements actor.Process.
func (p *process) SendUserMessage(pid *actor.PID, envelope any) {
	if next := p.successor(); next != nil {
		next.SendUserMessage(pid, envelope)
		return
	}
	h, system := p.host, p.host.supervisor.system
	_, msg, sender := actor.UnwrapEnvelope(envelope)
	var respond func() any
	switch msg := msg.(type) {
	case *propsactor.HostQuery:
		msg.Host = (*propsHost)(h)
		return
	case *actor.PoisonPill:
		h.InTurn(func() {
			p.expectStop()
			h.Scope().Stop(nil)
		})
		return
	case *actor.Touch:
		respond = func() any { return &actor.Touched{Who: system.NewLocalPID(p.id)} }
	default:
		if r, ok := h.owner.(responder); ok {
			respond = r.Responder(h, msg)
		}
	}
	if respond == nil || sender == nil {
		system.DeadLetter.SendUserMessage(pid, envelope)
		return
	}
	go func() { system.Root.Send(sender, respond()) }() // The sender may hold its own turn.
}

// SendSystemMessage implements actor.Process.
func (p *process) SendSystemMessage(pid *actor.PID, msg any) {
	switch m := msg.(type) {
	case *actor.Stop:
		p.Stop(pid)
	case *actor.Failure, *actor.Terminated:
		if a := (*propsHost)(p.host).Attached(); a != nil {
			a.Receive(m)
		}
	case *actor.Watch, *actor.Unwatch:
		if !p.updateWatchers(m) {
			p.successor().SendSystemMessage(pid, msg)
		}
	}
}

// Stop implements actor.Process. No call starts on the instance after Stop has returned.
func (p *process) Stop(pid *actor.PID) {
	if next := p.successor(); next != nil {
		next.Stop(pid)
		return
	}
	p.expectStop()
	p.host.Stop(nil)
}

// successor returns nil until the actor has terminated. Then it returns the actor that has taken over the name, or
// protoactor's dead letters. A PID caches its process, so messages for these still arrive here.
func (p *process) successor() actor.Process {
	p.host.mu.Lock()
	isTerminated := p.isTerminated
	p.host.mu.Unlock()
	if !isTerminated {
		return nil
	}
	next, _ := p.host.supervisor.system.ProcessRegistry.GetLocal(p.id)
	return next
}

// updateWatchers handles a Watch or an Unwatch. It reports false if the actor has terminated.
func (p *process) updateWatchers(msg any) bool {
	p.host.mu.Lock()
	defer p.host.mu.Unlock()
	if p.isTerminated {
		return false
	}
	if p.watchers == nil {
		p.watchers = new(watchers)
	}
	switch w := p.watchers; m := msg.(type) {
	case *actor.Watch:
		if !slices.ContainsFunc(w.all, m.Watcher.Equal) {
			w.all = append(w.all, m.Watcher)
		}
	case *actor.Unwatch:
		w.all, w.ofInstance = slices.DeleteFunc(w.all, m.Watcher.Equal), slices.DeleteFunc(w.ofInstance, m.Watcher.Equal)
	}
	return true
}

// expectStop precedes a stop through the PID. A permanent actor never terminates, so its current watchers are told when
// the instance has ended, as if another actor then took over the name. That completes StopFuture and PoisonFuture.
func (p *process) expectStop() {
	p.host.mu.Lock()
	defer p.host.mu.Unlock()
	if w := p.watchers; w != nil && p.host.isPermanent {
		w.all, w.ofInstance = nil, append(w.ofInstance, w.all...)
	}
}

// instanceEnded tells the watchers that wait for the end of the instance.
func (p *process) instanceEnded() {
	var told []*actor.PID
	p.host.mu.Lock()
	if w := p.watchers; w != nil {
		told, w.ofInstance = w.ofInstance, nil
	}
	p.host.mu.Unlock()
	p.notify(told)
}

// terminate tells all watchers that the actor has stopped. Its name must be free by then.
func (p *process) terminate() {
	p.host.mu.Lock()
	w := p.watchers
	p.watchers, p.isTerminated = nil, true
	p.host.mu.Unlock()
	if w != nil {
		p.notify(append(w.all, w.ofInstance...))
	}
}

func (p *process) notify(watchers []*actor.PID) {
	system := p.host.supervisor.system
	for _, watcher := range watchers {
		to, _ := system.ProcessRegistry.Get(watcher)
		to.SendSystemMessage(watcher, &actor.Terminated{Who: system.NewLocalPID(p.id)})
	}
}
