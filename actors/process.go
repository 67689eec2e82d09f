package actors

import "github.com/asynkron/protoactor-go/actor"

// A process is the protoactor mailbox of a Host. It passes stop requests to the host, because protoactor would free the
// actor's name and tell its watchers before the instance has shut down.
type process struct {
	inlineMailbox
	host *Host
}

// A lookup is a message that asks a process for its host.
type lookup struct{ host *Host }

func (p *process) PostUserMessage(msg any) {
	if _, isPill := actor.UnwrapEnvelopeMessage(msg).(*actor.PoisonPill); isPill {
		p.host.InTurn(func() { p.host.Scope().Stop(nil) })
	} else {
		p.inlineMailbox.PostUserMessage(msg)
	}
}

func (p *process) PostSystemMessage(msg any) {
	switch m := msg.(type) {
	case *lookup:
		m.host = p.host
	case *actor.Stop:
		go func() { // The sender may hold this actor's turn.
			p.host.supervisor.Count() // waits until the actor is registered
			p.host.Stop(nil)
		}()
	case *actor.SuspendMailbox: // Calls wait in the host's queue. Messages to the PID must not be dropped meanwhile.
	default:
		p.inlineMailbox.PostSystemMessage(msg)
	}
}

// receive is the receive function of all hosts' actors. Their state is in the hosts.
func receive(actor.Context) {}

// withActor runs f in a turn of h's protoactor actor, unless the actor has terminated: its id may belong to another
// actor by then.
func (h *Host) withActor(f func(actor.Context)) {
	h.process.inTurn(func(ctx actor.Context) {
		if !h.process.suspended {
			f(ctx)
		}
	})
}

// terminate stops h's protoactor actor, which frees its id, and tells its parent and its watchers.
func (h *Host) terminate() {
	h.withActor(func(actor.Context) {
		h.process.invoker.InvokeSystemMessage(&actor.Stop{})
		h.process.suspended = true
	})
}
