package host

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/actors"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/base/propsactor"
	"github.com/vatwork/vatwork/internal/core/capability"
	lazy "github.com/vatwork/vatwork/internal/core/dormant"
	"github.com/vatwork/vatwork/internal/core/mailbox"
)

// Config configures an actor. Each vat.SpawnOption modifies it.
type Config struct {
	Name string // appears in logs and errors

	// Produce makes an instance, at the start and for each restart. It returns the methods, which must be the same each
	// time, and a function that is called when the instance stops, or nil. A panic in Produce is a failure of the
	// actor.
	Produce func() (methods []capability.Method, shutdown func())

	// IsPermanent makes [Host.Stop] stop only the current instance. Durable objects and pool workers are permanent.
	IsPermanent bool

	// CancelsOnFailure makes a failure cancel the instance's other running methods, as in vat.SpawnActor. Otherwise
	// they run alongside the next instance, as in vat.Spawn.
	CancelsOnFailure bool

	// KeepsAlive makes package vat keep the actor when its last reference is gone: see vat.KeepAlive.
	KeepsAlive bool

	// IsWork makes a graceful stop of the vat wait for the actor: see vat.AsWork.
	IsWork bool

	Policy    actors.Policy
	Admission actors.Admission

	Owner   Owner       // may be nil
	OnSpawn func(*Host) // called by vat.Spawn before the first instance is made; may be nil

	Dormant *lazy.Config // nil unless the actor can be dormant; it then has no parent
}

// An Owner is notified about an actor. Its methods must not block.
type Owner interface {
	// Panicked is called for each panic, before the actor restarts or stops.
	Panicked(m capnp.Method, reason any)
	// Stopped is called once, when the actor has stopped. err is the reason if that was a failure, and otherwise nil.
	Stopped(err error)
	// Escalated is called before Stopped if a top-level actor escalates its failure.
	Escalated(err error)
}

// A Host is one actor: its mailbox, its current [Instance], and its place in the supervision tree.
type Host struct {
	process    process
	supervisor *Supervisor
	produce    func() ([]capability.Method, func()) // guarded by mu; nil once the actor has stopped
	settings   *settings
	owner      Owner
	dormant    *lazy.Config // see Config

	parent       *Scope // nil for a top-level actor
	older, newer *Host  // siblings; guarded by their family's mu

	box     atomic.Pointer[mailbox.Mailbox] // see Host.mailbox
	closing atomic.Bool

	isPermanent, cancelsOnFailure, isLazy bool // see Config

	hasNoPID bool // see Supervisor.shareID; guarded by its family's mu

	state    state // guarded by mu, like the fields after it
	mu       sync.Mutex
	queue    Queue     // nil before QueueIn
	instance *Instance // the latest, even if it has ended; nil before the first
	extras   *extras
}

// extras holds the fields of a Host that most actors never need, which keeps an idle actor small.
type extras struct {
	err       error         // why the actor stops
	hasFailed bool          // err is a failure, and not the reason for a requested stop
	ready     chan struct{} // closed when calls need not wait for an instance any more; nil unless one waits
	stopped   chan struct{} // see Broken
	restarts  *restarts     // nil until it is needed

	restartRequests chan struct{} // see Host.restartRequests
}

func (h *Host) extrasLocked() *extras {
	if h.extras == nil {
		h.extras = new(extras)
	}
	return h.extras
}

// restarts is apart from extras, which every actor needs to stop.
type restarts struct {
	budget     budget
	history    History
	hasGivenUp bool

	props *propsactor.Actor // restarts with the host; nil except for vat.SpawnProps
}

func (h *Host) restartsLocked() *restarts {
	x := h.extrasLocked()
	if x.restarts == nil {
		x.restarts = &restarts{budget: budget{policy: &h.settings.policy}}
	}
	return x.restarts
}

// History records an actor's restarts.
type History struct {
	Restarts    int    // for any reason
	LastFailure string // "" if there was none
	FailedAt    time.Time
}

// History returns the restarts and the last failure of the actor.
func (h *Host) History() History {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.historyLocked()
}

func (h *Host) historyLocked() History {
	if h.extras == nil || h.extras.restarts == nil {
		return History{}
	}
	return h.extras.restarts.history
}

// Name returns the actor's path below the vat, such as object/match/board.
func (h *Host) Name() string {
	_, name, _ := strings.Cut(h.process.id, "/")
	return name
}

// privateName returns the actor's name for errcode.Errorf. That of a durable object contains its key.
func (h *Host) privateName() errcode.Name { return errcode.Name(h.Name()) }

// Owner returns Config.Owner.
func (h *Host) Owner() Owner { return h.owner }

// Parent returns the actor's parent, or nil for a top-level actor.
func (h *Host) Parent() *Host {
	if h.parent == nil {
		return nil
	}
	return h.parent.Host()
}

// isWorker reports whether the actor belongs to a pool.
func (h *Host) isWorker() bool { return h.isPermanent && h.parent != nil }

// Children returns the actor's children, oldest first.
func (h *Host) Children() []*Host {
	h.mu.Lock()
	var scope *Scope
	if h.instance != nil {
		scope = h.instance.scope
	}
	h.mu.Unlock()
	if scope == nil {
		return nil
	}
	return scope.children.list()
}

// Broken returns a channel that is closed when the actor has stopped: its instance has shut down, and its name is free.
func (h *Host) Broken() <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	x := h.extrasLocked()
	if x.stopped == nil {
		x.stopped = make(chan struct{})
		if h.state == stopped {
			close(x.stopped)
		}
	}
	return x.stopped
}

// Err returns why the actor is stopping or has stopped, and otherwise nil.
func (h *Host) Err() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.errLocked()
}

func (h *Host) errLocked() error {
	if h.state < stopping {
		return nil
	}
	return h.extras.err
}

// State returns the state of the actor, and the number of queued or running calls. The states are starting, serving,
// restarting, stopping and stopped.
func (h *Host) State() (state string, calls int) {
	calls = h.openCalls()
	h.mu.Lock()
	defer h.mu.Unlock()
	s := h.state
	if s == starting && h.historyLocked().Restarts > 0 {
		s = restarting
	}
	return s.String(), calls
}

func (h *Host) stateNow() state {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.state
}

// IsServing reports whether a call would find an instance.
func (h *Host) IsServing() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.hasInstanceLocked()
}

func (h *Host) hasInstanceLocked() bool { return h.state == serving || h.state == dormant }

// IsEnding reports whether the actor is stopping, or about to stop with its parent's instance.
func (h *Host) IsEnding() bool {
	return h.stateNow() >= stopping || h.parent != nil && h.parent.isEnding()
}

// Holdup says why calls wait although no method has begun, or returns "" if the lifecycle is not the reason.
func (h *Host) Holdup() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	step := ""
	if h.instance != nil && h.instance.scope != nil {
		step = h.instance.scope.step
	}
	switch {
	case step != "":
		return fmt.Sprintf("%s waits for %s", h.Name(), step)
	case h.state == starting:
		return h.Name() + " waits for its constructor"
	case h.state == restarting:
		return h.Name() + " waits for its supervisor to restart it"
	}
	return ""
}
