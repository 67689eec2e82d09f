package propsactor

import (
	"fmt"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/base/syncutil"
)

// AskPrefix begins the ID of each Asker. It is among the vat's own IDs, so no named actor can collide with it.
const AskPrefix = "vat/ask"

// An Asker is the process of an actors.Ask that waits for a response.
type Asker interface {
	// Fail makes the Ask return err, unless it has a response already.
	Fail(err error)
}

// handleFailure records a failure of m, which protoactor has logged, and passes it to the parent's supervise function. It runs
// on m's goroutine.
func (m *Member) handleFailure(f *actor.Failure, supervise func(*actor.Failure)) {
	m.mu.Lock()
	m.lastFailure, m.failedAt, m.isFailed = fmt.Sprint(f.Reason), time.Now(), true
	m.mu.Unlock()
	if _, isInStop := f.Message.(*actor.Stop); isInStop {
		m.hasSeenStopping.Store(true)
	}
	if isPanicking() { // Otherwise m escalates the failure of a child, which has been reported.
		sender := actor.UnwrapEnvelopeSender(f.Message)
		if _, isSystem := f.Message.(actor.SystemMessage); isSystem && m.context != nil {
			sender = m.context.Sender() // In a continuation of ReenterAfter, only the context has the request.
		}
		m.reportPanic(f.Reason, sender)
	}
	if m.hasSeenStopping.Load() {
		m.resumeStop()
	} else {
		supervise(f)
	}
}

// isPanicking reports whether the caller was called by a deferred function during a panic.
func isPanicking() bool {
	return isCalledBy(func(function string) bool { return function == "runtime.gopanic" })
}

// reportPanic tells the vat of a panic, and fails the request that caused it if that is an Ask. Other senders would mistake
// the error for a response. sender may be nil.
func (m *Member) reportPanic(reason any, sender *actor.PID) {
	a, name := m.actor, m.name()
	a.cfg.Panicked(name, reason)
	if m.hasSeenStopping.Load() {
		a.host.ShutdownPanicked()
	}
	if sender == nil || sender.Address != a.cfg.System.Address() { // Looking up a remote PID may connect to its system.
		return
	}
	process, _ := a.cfg.System.ProcessRegistry.GetLocal(sender.Id)
	if asker, ok := process.(Asker); ok {
		asker.Fail(errcode.Failed(errcode.Errorf("%s panicked: %v", errcode.Name(name), errcode.PanicValue(reason)), errcode.Panicked))
	}
}

// recoverInStop is deferred for the messages of a member that is stopping. A panic would make protoactor skip the rest of the
// stop: the children would go on, and watchers would never be told.
func (m *Member) recoverInStop(e *actor.MessageEnvelope) {
	if reason := recover(); reason != nil {
		m.actor.cfg.Logger.Error("actor panicked while stopping", append([]any{"object", m.path}, syncutil.PanicAttrs(reason)...)...)
		m.reportPanic(reason, e.Sender)
	}
}

// resumeStop continues a stop that has failed out of reach of recoverInStop, as in the program's middleware. protoactor
// finishes a stop when it handles a Terminated and no child is left.
func (m *Member) resumeStop() {
	supervisor, ok := m.context.(actor.Supervisor)
	switch {
	case ok && len(supervisor.Children()) > 0:
		supervisor.StopChildren(supervisor.Children()...)
	case m.isRegistered() && m.nudge.CompareAndSwap(nil, &actor.Terminated{Who: m.pid}):
		m.post(m.nudge.Load())
	default:
		m.abandon()
	}
}

// abandon tells the parent that m has terminated, because protoactor will never get that far. Watchers aren't told.
func (m *Member) abandon() {
	registry := m.actor.cfg.System.ProcessRegistry
	if m.isRegistered() {
		registry.Remove(m.pid)
	}
	if m.isTop {
		m.actor.noteTerminated(m.pid)
	} else if m.context != nil {
		parent, _ := registry.Get(m.context.Parent())
		parent.SendSystemMessage(m.context.Parent(), &actor.Terminated{Who: m.pid})
	}
}
