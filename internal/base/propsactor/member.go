package propsactor

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"
)

// A Member is an Actor's protoactor actor, or one of its descendants. It is that actor's process in the registry, and passes
// the messages on to protoactor's own.
//
// A member that has been told to stop never restarts. protoactor would revive it, and its parent would wait forever.
type Member struct {
	actor      *Actor
	pid        *actor.PID // the pointer that the actor has as Self, and puts into Failure and Terminated
	path       string     // in the vat's tree
	process    *actor.ActorProcess
	mailbox    mailbox
	isTop      bool
	terminated chan struct{}

	// isOperable is set when a parent has spawned the member, so that its mailbox is ready. It is never set for a pool's
	// actors: without routees, a pool panics in each sender, and its own actor can't restart.
	isOperable atomic.Bool

	context         actor.Context // nil for a pool's own actor; only for the actor's goroutine
	hasSeenStopping atomic.Bool
	isStopping      atomic.Bool                      // Stop has been sent. Set under mu.
	nudge           atomic.Pointer[actor.Terminated] // see resumeStop; the actor doesn't receive it

	continuations atomic.Int64 // of ReenterAfter, which have yet to finish

	hasStarted    atomic.Bool
	isSuspended   atomic.Bool
	isInterrupted atomic.Bool // see interrupt
	hasGivenUp    atomic.Bool // The actor itself has failed, and its host stops it without a restart.
	isCounted     atomic.Bool // see countDropped

	mu          sync.Mutex
	restarting  int // Restart messages that are being posted; Stop has to follow them
	restarts    int
	lastFailure string
	failedAt    time.Time
	isFailed    bool // Its supervisor has neither restarted nor resumed it since the last failure.
}

var _ actor.Process = (*Member)(nil)

// SendUserMessage implements actor.Process.
func (m *Member) SendUserMessage(pid *actor.PID, msg any) {
	next := m.successor()
	if m.isTop && m.actor.isDraining.Load() && (next == nil || next == actor.Process(m.actor.cfg.System.DeadLetter)) {
		m.actor.warnOfLateMessage(msg)
	}
	if next != nil {
		next.SendUserMessage(pid, msg)
		return
	}
	// Messages behind the poison pill are lost anyway. In a mailbox that drops or reorders, they could displace the pill.
	if m.isTop && m.actor.isDraining.Load() && !m.isStopping.Load() {
		m.actor.cfg.System.DeadLetter.SendUserMessage(pid, msg)
		return
	}
	m.mailbox.post(msg, kindOf(msg))
	if m.isCounted.Load() { // The member has terminated meanwhile, so countDropped may have missed this message.
		m.countLoss(m.causeOfDrop(), int(m.mailbox.jobs.Swap(0)))
	}
}

// HasStarted reports whether the actor has received Started. A member is in the registry before its mailbox can take messages.
func (m *Member) HasStarted() bool { return m.hasStarted.Load() }

// ID returns the ID of the actor's PID.
func (m *Member) ID() string { return m.pid.Id }

// SendSystemMessage implements actor.Process.
func (m *Member) SendSystemMessage(pid *actor.PID, msg any) {
	next := m.successor()
	if next == nil {
		m.send(msg)
		return
	}
	if t, ok := msg.(*actor.Terminated); ok { // A pool can outlive its parent.
		m.actor.noteTerminated(t.Who)
	}
	next.SendSystemMessage(pid, msg)
}

// Stop implements actor.Process.
func (m *Member) Stop(pid *actor.PID) {
	if next := m.successor(); next != nil {
		next.Stop(pid)
	} else {
		m.send(&actor.Stop{})
	}
}

// successor returns nil until the member has left the registry. Then it returns the process that has taken over the ID, or
// protoactor's dead letters. PIDs only drop a cached process if that is an *actor.ActorProcess.
func (m *Member) successor() actor.Process {
	if m.isStopping.Load() {
		if next, _ := m.actor.cfg.System.ProcessRegistry.GetLocal(m.pid.Id); next != m {
			return next
		}
	}
	return nil
}

func (m *Member) isRegistered() bool { return m.successor() == nil }

func (m *Member) hasTerminated() bool {
	select {
	case <-m.terminated:
		return true
	default:
		return false
	}
}

// send handles a system message for this actor, even if another one has taken over its ID.
func (m *Member) send(msg any) {
	switch msg := msg.(type) {
	case *actor.Stop:
		m.stop()
		return
	case *actor.Restart:
		m.restart()
		return
	case *actor.Failure:
		if child := m.actor.member(msg.Who); child != nil {
			child.handleFailure(msg, func(f *actor.Failure) { m.post(f) })
			return
		}
	case *actor.Terminated:
		m.actor.noteTerminated(msg.Who)
	case *actor.SuspendMailbox:
		m.isSuspended.Store(true)
	case *actor.ResumeMailbox:
		m.resume()
		return
	}
	m.post(msg)
}

func (m *Member) post(msg any) { m.process.SendSystemMessage(m.pid, msg) }

// resume passes on the ResumeMailbox with which a restart ends. That must not undo a suspension for the next restart.
func (m *Member) resume() {
	m.mu.Lock()
	m.isFailed = false
	m.mu.Unlock()
	m.isSuspended.Store(false)
	m.post(&actor.ResumeMailbox{})
	if m.isTop && m.actor.awaitsRestart() {
		m.send(&actor.SuspendMailbox{})
	}
}

func (m *Member) stop() {
	m.mu.Lock()
	wasStopping := m.isStopping.Swap(true)
	isRestartAhead := m.restarting > 0
	isFailed, restarts, reason := m.isFailed, m.restarts, m.lastFailure
	m.mu.Unlock()
	if isFailed && !wasStopping && !m.isTop { // The host reports the actor itself.
		m.actor.cfg.GaveUp(m.path, fmt.Sprintf("its parent has given up after %d restarts: %s", restarts, reason))
	}
	if a := m.actor; m.isTop {
		a.host.Stop() // before any watcher hears of the stop, and spawns a successor with the host's name
	} else if !wasStopping && a.isPoisoned.Load() && a.top.Load().isStopping.Load() { // Until then, the program decides.
		m.interrupt()
	}
	if !isRestartAhead {
		m.post(&actor.Stop{})
	}
}

func (m *Member) restart() {
	m.mu.Lock()
	isStopping := m.isStopping.Load()
	if !isStopping {
		m.restarting++
		m.restarts++
		m.isFailed = false
	}
	m.mu.Unlock()
	if isStopping {
		return
	}
	m.post(&actor.Restart{})

	m.mu.Lock()
	m.restarting--
	isStopDue := m.restarting == 0 && m.isStopping.Load()
	m.mu.Unlock()
	if isStopDue {
		m.post(&actor.Stop{})
	}
}

// observeReceive is the members' first receiver middleware. It also sees the messages that the program's middleware filters.
func (a *Actor) observeReceive(next actor.ReceiverFunc) actor.ReceiverFunc {
	return func(c actor.ReceiverContext, e *actor.MessageEnvelope) {
		m := a.member(c.Self())
		if m == nil {
			next(c, e)
			return
		}
		m.mailbox.deliver(e.Message, func() {
			// A parent receives messages until its children have stopped. A tick would only make it send jobs that nobody takes.
			if m.mailbox.current != tick || !m.hasSeenStopping.Load() || !m.isInterrupted.Load() {
				m.handle(func() { next(c, e) })
			}
		})
	}
}

// handle makes m the result of Receiving while f runs.
func (m *Member) handle(f func()) {
	receiving.With(func(current *atomic.Pointer[Member]) {
		current.Store(m)
		f()
	})
}

// wrapReceive is the members' last receiver middleware.
func (a *Actor) wrapReceive(next actor.ReceiverFunc) actor.ReceiverFunc {
	return func(c actor.ReceiverContext, e *actor.MessageEnvelope) {
		m := a.member(c.Self())
		switch {
		case m == nil:
			next(c, e)
		case a.countsAsShutdown(m):
			a.host.AsShutdown(func() { m.receive(c, e, next) })
		default:
			m.receive(c, e, next)
		}
	}
}

func (m *Member) receive(c actor.ReceiverContext, e *actor.MessageEnvelope, next actor.ReceiverFunc) {
	switch msg := e.Message.(type) {
	case *actor.Started:
		m.hasStarted.Store(true)
	case *actor.Stopping:
		m.hasSeenStopping.Store(true)
	case *actor.Terminated:
		if msg == m.nudge.Load() {
			return
		}
	}
	if m.hasSeenStopping.Load() {
		defer m.recoverInStop(e)
	}
	next(c, e)
}
