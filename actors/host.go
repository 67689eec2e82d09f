package actors

import (
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"
	"capnproto.org/go/capnp/v3/server"
	"github.com/asynkron/protoactor-go/actor"
)

// HostConfig has the settings of a Host.
type HostConfig struct {
	Name string // appears in logs and errors

	// Produce makes an instance, at the start and for each restart. It returns the methods, which must be
	// the same each time, and a function that is called when the instance is no longer used, or nil. A
	// panic in Produce counts as a panic in a method.
	Produce func() (methods []server.Method, shutdown func())

	// WithoutCall means that the methods accept a nil *server.Call, as those of vatgen's code do.
	WithoutCall bool

	Policy    Policy
	Admission Admission

	Owner Owner // may be nil
}

// An Owner is notified when an object ends. Its methods must not block.
type Owner interface {
	// Panicked is called for each panic in a method, before the object restarts or stops.
	Panicked(m capnp.Method, reason any)
	// Stopped is called once, when the object has ended. err is the reason, or nil after Close.
	Stopped(err error)
	// Escalated is called before Stopped if the policy escalates the failure.
	Escalated(err error)
}

// A Host runs one object as an actor. Its calls run on the current instance. If a method panics, the host makes a new instance.
//
//	serving     there is an instance. When a method panics, the host is restarting
//	restarting  calls wait for the next instance. When it is there, the host is serving again
//	stopped     calls fail with the reason. A host stops by End, by its Policy, or when Close was called and all accepted
//	            calls have been answered
//
// A call gets its instance when its turn comes, so waiting calls survive a restart.
type Host struct {
	supervisor *Supervisor
	pid        *actor.PID
	produce    func() ([]server.Method, func())
	settings   *settings
	owner      Owner

	open    atomic.Int64 // calls that were accepted and not answered
	calls   atomic.Int64 // those of them that Admission limits
	bytes   atomic.Int64 // parameters of calls
	closing atomic.Bool

	mu       sync.Mutex    // guards what follows, and fields of the instance
	queue    Queue         // orders the calls; nil before QueueIn or needQueue
	err      error         // why the host has stopped; nil before
	instance *Instance     // nil while restarting, and when stopped
	ready    chan struct{} // closed when the instance is there, or the host has stopped; nil while serving
	broken   chan struct{} // closed when stopped; nil before the first call of Broken
	restarts *budget       // nil while no method has panicked
}

// A Queue orders the calls on an object. Package calls has one for spawned objects and all others.
//
// For each call, the queue calls Host.Admit or Host.Stream when the call arrives, Host.Call to run the method, and Host.Answered or
// Host.Streamed before the caller gets the results. If it has a method Shutdown(), that is called when the object ends, and must not
// call the Host.
type Queue interface {
	Do(f func())            // see Host.InTurn
	Blocked() time.Duration // see Host.Blocked
	Busy() string           // see Host.Busy
}

// QueueIn makes q order all calls. Call it before anybody else has a reference to the object.
func (h *Host) QueueIn(q Queue) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.queue = q
}

// Blocked returns how long the next call has been waiting for its turn. If the time is long, a method is probably blocked
// without having called Go.
func (h *Host) Blocked() time.Duration {
	if h.open.Load() < 2 {
		return 0
	}
	return h.needQueue().Blocked()
}

// Busy says which method has kept other calls waiting for a long time, or returns "" if none has.
func (h *Host) Busy() string { return h.needQueue().Busy() }

// Name returns Config.Name.
func (h *Host) Name() string {
	_, name, _ := strings.Cut(h.pid.Id, "/")
	return name
}

// Begin makes the first instance. Call it once. The actor does not call Produce when it starts, because it
// starts in a turn of its parent, in which Produce could not spawn other objects.
func (h *Host) Begin() { h.needInstance(nil) }

// instanceNeeded makes the actor of a host produce an instance. If a method has panicked, the actor has failed instead, and
// its supervisor decides about the restart.
type instanceNeeded struct {
	h        *Host
	panicked any // nil if no method has panicked
}

func (h *Host) needInstance(panicked any) {
	p, _ := h.supervisor.system.ProcessRegistry.Get(h.pid) // Root.Send would cache it in h.pid, which takes 16 bytes.
	p.SendUserMessage(h.pid, &instanceNeeded{h, panicked})
}

// receive is the receive function of all hosts' actors, which have no state.
func receive(ctx actor.Context) {
	m, ok := ctx.Message().(*instanceNeeded)
	switch {
	case !ok:
	case m.panicked != nil: // not here: methods run on other goroutines
		ctx.(actor.Supervisor).EscalateFailure(m.panicked, m)
	default:
		m.h.install()
	}
}

// install makes an instance, on which the waiting calls run.
func (h *Host) install() {
	instance := newInstance(h.produce())
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.err != nil {
		h.retireLocked(instance)
		return
	}
	h.instance = instance
	h.wakeLocked()
}

// wakeLocked lets the calls go on that wait for an instance. The caller must hold mu.
func (h *Host) wakeLocked() {
	if h.ready != nil {
		close(h.ready)
		h.ready = nil
	}
}

// failed retires an instance whose method has panicked, and makes its actor fail. If several calls on an instance
// panic, only the first panic counts.
func (h *Host) failed(instance *Instance, reason any) {
	h.mu.Lock()
	isCurrent := h.instance == instance
	if isCurrent {
		h.instance, h.ready = nil, make(chan struct{})
		h.retireLocked(instance)
	}
	h.mu.Unlock()
	if isCurrent {
		instance.fail()
		h.needInstance(reason)
	}
}

// End ends the object at once. Calls that wait are rejected with err, which is nil if the object was closed. Calls that run
// are answered when they return.
func (h *Host) End(err error) {
	if !h.stop(err) {
		return
	}
	h.supervisor.remove(h)
	h.supervisor.system.Root.Stop(h.pid)
	if h.owner != nil {
		h.owner.Stopped(err)
	}
}

// stop changes the state to stopped. It returns false if the host has stopped before.
func (h *Host) stop(err error) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.err != nil {
		return false
	}
	h.err = err // Waiting calls fail with it when their turns come.
	if err == nil {
		h.err = exc.New(exc.Disconnected, "", h.Name()+" has been released")
	}
	h.wakeLocked()
	if h.instance != nil {
		h.retireLocked(h.instance)
		h.instance = nil
	}
	if h.broken != nil {
		close(h.broken)
	}
	if q, ok := h.queue.(interface{ Shutdown() }); ok {
		q.Shutdown()
	}
	return true
}

// Broken returns a channel that is closed when the object has ended. Err then returns the reason.
func (h *Host) Broken() <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.broken == nil {
		h.broken = make(chan struct{})
		if h.err != nil {
			close(h.broken)
		}
	}
	return h.broken
}

// Err returns why the object has ended, or nil if it has not.
func (h *Host) Err() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.err
}

// State returns the state of the object, and the number of calls that wait or run.
func (h *Host) State() (state string, calls int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.err != nil:
		state = "stopped"
	case h.instance == nil:
		state = "restarting"
	default:
		state = "serving"
	}
	return state, int(h.open.Load())
}
