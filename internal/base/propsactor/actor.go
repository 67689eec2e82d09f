package propsactor

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/vatwork/vatwork/internal/base/osutil/machine"
)

// A Host is a host.Host, as the parent of an Actor.
type Host interface {
	// Attach makes the host pass the system messages of its child to a, and call a.Shutdown when it stops.
	Attach(a *Actor)
	// Attached returns the argument of Attach, or nil.
	Attached() *Actor
	// Fail applies the host's policy to a failure.
	Fail(reason any)
	// Stop stops the host, and does not wait.
	Stop()
	// MayRestart reports whether the policy allows a restart while the host stops. isNew says that the failure has yet to
	// be counted against the budget.
	MayRestart(isNew bool) bool
	// HasWork reports false once a stopping vat has finished the work that it had accepted.
	HasWork() bool
	// AsShutdown calls f, and attributes the calls that it makes to a Shutdown method.
	AsShutdown(f func())
	// ShutdownPanicked makes a graceful stop that has begun report a panic in a Shutdown method.
	ShutdownPanicked()
}

// HostQuery is a message that the process of a host.Host answers before Send returns, by setting Host.
type HostQuery struct{ Host Host }

// IgnoreDeadLetterLogging implements actor.IgnoreDeadLetterLogging.
func (*HostQuery) IgnoreDeadLetterLogging() {}

// HostAt returns the host with a PID, or nil.
func HostAt(system *actor.ActorSystem, pid *actor.PID) Host {
	var query HostQuery
	actor.NewRootContext(system, nil).Send(pid, &query) // system.Root may have the program's middleware.
	return query.Host
}

// Config configures an Actor.
type Config struct {
	System   *actor.ActorSystem
	Members  *Members   // of the vat
	Parent   *actor.PID // the host's
	ID       *string    // the actor's; nil for one below Parent
	Logger   *slog.Logger
	Stopping context.Context // canceled when the vat begins to stop

	// Panicked is called for each panic that makes a member fail. name is the host's if that member is the actor itself.
	Panicked func(name string, reason any)

	// GaveUp is called when a descendant that has failed is stopped instead of restarted. It must not block.
	GaveUp func(path, why string)
}

// An Actor is the protoactor actor of one host. It outlasts the host's instances.
//
// The host calls Spawn, then Suspend and Restart for each restart, and finally Shutdown. These calls don't overlap unless
// one exceeds the host's StopTimeout. Nothing here or in Member sends a message while it holds a lock, because a
// synchronized dispatcher runs the receiver on the sender's goroutine.
type Actor struct {
	cfg     Config
	host    Host
	spawned chan struct{}          // closed when Spawn has returned
	top     atomic.Pointer[Member] // the actor itself
	members sync.Map               // maps each actor's own *actor.PID to its *Member, until it has terminated

	failure atomic.Pointer[actor.Failure] // see publishDirective

	// backlog counts down the messages that were queued when the vat's work was done. Only the actor's goroutine uses these.
	backlog    int
	hasBacklog bool

	mu         sync.Mutex
	isDown     bool        // The mailbox is suspended until the next restart. Guarded by mu.
	isDraining atomic.Bool // Shutdown has begun. Set under mu.
	isPoisoned atomic.Bool // by Shutdown, because the actor wasn't stopping by itself
	hasWarned  atomic.Bool // see warnOfLateMessage

	droppedBelow atomic.Int64 // messages in the mailboxes of the descendants that Shutdown has stopped
}

// Suspend keeps further messages in the actor's mailbox until Restart.
func (a *Actor) Suspend() {
	a.mu.Lock()
	suspends := !a.isDraining.Load()
	a.isDown = a.isDown || suspends
	a.mu.Unlock()
	if suspends {
		a.top.Load().send(&actor.SuspendMailbox{})
	}
}

func (a *Actor) awaitsRestart() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.isDown
}

// Restart restarts the actor when it has handled its current message. It does not wait.
func (a *Actor) Restart() {
	a.mu.Lock()
	a.isDown = false
	a.mu.Unlock()
	a.publishDirective(actor.RestartDirective)
	a.top.Load().send(&actor.Restart{})
}

// publishDirective publishes what the host does about the actor's latest failure, as protoactor's strategies do. It does nothing
// if there is none, or it has been published.
func (a *Actor) publishDirective(d actor.Directive) {
	if f := a.failure.Swap(nil); f != nil {
		a.cfg.System.EventStream.Publish(&actor.SupervisorEvent{Child: f.Who, Reason: f.Reason, Directive: d})
	}
}

// Shutdown poisons the actor, and waits until it has terminated. An actor that is down restarts first if it has messages,
// and otherwise just stops.
//
// The routers among its descendants go on, as they do when any protoactor parent stops. Stopping a pool's routees would
// make each later send to the pool panic in the sender.
func (a *Actor) Shutdown() { machine.Hook(a.cfg.Logger, nil, a.drain)() }

func (a *Actor) drain() {
	<-a.spawned
	top := a.top.Load()
	if top == nil {
		return
	}
	if !top.isStopping.Load() {
		a.isPoisoned.Store(true)
		top.interrupt()
	}
	a.mu.Lock()
	a.isDraining.Store(true)
	isDown := a.isDown
	a.mu.Unlock()
	if isDown {
		hasMessages := top.mailbox.size() > 0 || top.mailbox.stashed.Load() > 0
		a.restartOrStop(hasMessages && a.host.MayRestart(false))
	}
	if !top.isStopping.Load() {
		top.mailbox.post(&actor.PoisonPill{}, notice)
	}
	<-top.terminated
	if n := a.droppedBelow.Load(); n > 0 {
		a.cfg.Logger.Warn("the children of a protoactor-go actor have stopped with it, so their mailboxes are dropped",
			"object", nameOf(a.cfg.Parent), "messages", n, "remedy", remedies[inChild])
	}
}

// warnOfLateMessage logs the first of the program's messages that is dropped because the host has poisoned the actor. The program
// hasn't chosen that moment, and may not watch protoactor's dead letters.
func (a *Actor) warnOfLateMessage(msg any) {
	switch msg := actor.UnwrapEnvelopeMessage(msg).(type) {
	case actor.SystemMessage, actor.AutoReceiveMessage:
	default:
		if a.isPoisoned.Load() && !a.hasWarned.Swap(true) {
			a.cfg.Logger.Warn("messages to a protoactor-go actor are dropped, because it has been poisoned", "object", nameOf(a.cfg.Parent),
				"message", fmt.Sprintf("%T", msg), "remedy", "stop the sender first: see docs/protoactor.md#stopping")
		}
	}
}

// isShuttingDown reports whether the actor has been poisoned or told to stop, and has yet to terminate.
func (a *Actor) isShuttingDown() bool {
	top := a.top.Load()
	return top != nil && !top.hasTerminated() && (a.isDraining.Load() || top.isStopping.Load())
}

// countsAsShutdown reports whether the message that m is about to receive is part of a Shutdown method.
func (a *Actor) countsAsShutdown(m *Member) bool {
	top := a.top.Load()
	switch {
	case a.isShuttingDown():
		return true
	case m != top || top.hasTerminated() || a.cfg.Stopping.Err() == nil:
		return false
	}
	// The vat stops, but hasn't got to the host yet. Once its work is done, it refuses the calls of goroutines without
	// reporting that, so the actor would lose its backlog. Later messages don't count, or their calls could keep the stop going.
	if !a.hasBacklog {
		if a.host.HasWork() {
			return true
		}
		a.hasBacklog, a.backlog = true, top.mailbox.size()+1 // This message has left the mailbox.
	}
	a.backlog--
	return a.backlog >= 0
}

func (a *Actor) restartOrStop(restarts bool) {
	if restarts {
		a.Restart()
		return
	}
	top := a.top.Load()
	top.hasGivenUp.Store(true)
	if n := top.mailbox.queued(); n > 0 {
		a.cfg.Logger.Warn("a protoactor-go actor has failed and can't restart, so its mailbox is dropped", "object", nameOf(a.cfg.Parent), "messages", n)
	}
	a.publishDirective(actor.StopDirective)
	top.send(&actor.Stop{})
}

// Receive handles a system message to the host's PID.
func (a *Actor) Receive(msg any) {
	switch msg := msg.(type) {
	case *actor.Terminated:
		a.noteTerminated(msg.Who)
	case *actor.Failure:
		if m := a.member(msg.Who); m != nil && m.isTop {
			m.handleFailure(msg, a.supervise)
		}
	}
}

// supervise handles a failure of the actor itself.
func (a *Actor) supervise(f *actor.Failure) {
	a.failure.Store(f)
	a.mu.Lock()
	a.isDown = true
	isDraining := a.isDraining.Load()
	a.mu.Unlock()
	if !isDraining {
		a.host.Fail(f.Reason)
		return
	}
	// The host restarts no more, but the rest of the mailbox needs an instance. There is no time for a backoff, so an actor
	// that fails to start gets no further attempt.
	switch a.top.Load().context.Message().(type) { // f.Message is Restart for a stashed message, too.
	case *actor.Started, *actor.Restarting:
		a.restartOrStop(false)
	default:
		a.restartOrStop(a.host.MayRestart(true))
	}
}

// member returns the member whose actor has pid as its own, or nil.
func (a *Actor) member(pid *actor.PID) *Member {
	found, _ := a.members.Load(pid)
	m, _ := found.(*Member)
	return m
}

// noteTerminated forgets a member that has terminated. An actor answers a Watch with Terminated as soon as it begins to stop,
// so the registry decides.
func (a *Actor) noteTerminated(pid *actor.PID) {
	if m := a.member(pid); m != nil && !m.isRegistered() && a.members.CompareAndDelete(pid, m) {
		m.countDropped()
		a.cfg.Members.byPath.CompareAndDelete(m.path, m)
		close(m.terminated)
	}
}
