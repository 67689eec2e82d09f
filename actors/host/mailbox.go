package host

import (
	"context"
	"math"
	"time"

	"github.com/vatwork/vatwork/actors"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/core/mailbox"
)

const defaultCalls, defaultBytes = mailbox.DefaultCalls, mailbox.DefaultBytes

// A Queue runs the entries of a mailbox. The mailbox outlasts an instance, so queued calls survive a restart.
//
// For each call, a Queue of another package than vat calls Host.Admit or Host.Stream when the call arrives, Host.Call
// to run the method, and Host.Answered or Host.Streamed before the caller gets the results. If it has a Shutdown()
// method, that is called when the actor stops, and must not call the Host.
type Queue interface {
	Do(f func())            // see Host.InTurn
	Blocked() time.Duration // see Host.Blocked
	Busy() string           // see Host.Busy
}

// A vatQueue is the Queue of an actor in a vat, which knows the calls that run.
type vatQueue interface {
	Queue
	Mailbox() *mailbox.Mailbox
	// DoNext runs f before the queued calls.
	DoNext(f func())
	// DoAs queues f as a callback, which gets a context like that of a method. isDo says that the program won't see it.
	DoAs(m *capnp.Method, isDo bool, f func(context.Context))
	// Interrupt cancels the contexts of the methods that run on an instance, or on any instance if on is nil.
	Interrupt(on *Instance, cause error)
	// Abandon fails the calls of these methods, and lets the next call begin.
	Abandon(on *Instance, err error)
	// AdmitsCallbacks reports false if the vat is stopping, and no work is left that could wait for a timer or for Do.
	AdmitsCallbacks() bool
	// LeaveReader is called before the running method blocks, so that it doesn't hold up the connection that brought its call.
	LeaveReader()
	// AwaitsStop reports whether one of the methods is waiting for the vat to stop.
	AwaitsStop() bool
	// BeginCleanup says that an instance has been retired, and that its methods or its Shutdown have yet to return. end is
	// called when the actor stops waiting for them. If some still run, overdue is closed when they return.
	BeginCleanup() (end func(overdue <-chan struct{}))
	// AsShutdown calls a Shutdown method, so that the vat can attribute the calls that it makes.
	AsShutdown(shutdown func())
	// CallShutdown gives a Shutdown method its context, which ends after limit unless the vat's stop has a deadline, and reports its error.
	CallShutdown(shutdown Shutdown, limit time.Duration)
	// ShutdownPanicked says that a Shutdown method has panicked, so that a graceful stop can report it.
	ShutdownPanicked()
}

func (h *Host) admitsCallbacks() bool {
	q, ok := h.Queue().(vatQueue)
	return !ok || q.AdmitsCallbacks()
}

// Queue returns the queue of QueueIn, or nil before that.
func (h *Host) Queue() Queue {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.queue
}

// QueueIn makes q order all calls. Call it before Begin or Start.
func (h *Host) QueueIn(q Queue) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.queue = q
	if q, ok := q.(vatQueue); ok {
		if h.settings.hasOwnCalls {
			q.Mailbox().CountItems()
		}
		h.box.Store(q.Mailbox())
	}
}

func (h *Host) shutDownQueueLocked() {
	if q, ok := h.queue.(interface{ Shutdown() }); ok {
		q.Shutdown()
	}
}

// mailbox returns the actor's mailbox. Outside of a vat, it only counts.
func (h *Host) mailbox() *mailbox.Mailbox {
	if h.box.Load() == nil {
		box, limit := new(mailbox.Mailbox), h.Admission()
		box.Init(mailbox.Amount{Count: limit.Calls, Bytes: int(min(limit.Bytes, math.MaxInt))}, nil)
		h.box.CompareAndSwap(nil, box)
	}
	return h.box.Load()
}

// Admission returns the bounds of the mailbox.
func (h *Host) Admission() actors.Admission { return h.settings.admission }

// Admit counts a call for Admission, with the size of its parameters. It returns an error if there are too many.
func (h *Host) Admit(bytes int) error {
	if err := h.mailbox().Reserve(mailbox.Call, mailbox.Amount{Count: 1, Bytes: bytes}); err != nil {
		return &exc.Exception{Type: exc.Overloaded, Cause: errcode.Errorf("%s: %v", h.privateName(), err)}
	}
	return nil
}

// Answered releases the slot that Admit took.
func (h *Host) Answered(bytes int) {
	h.mailbox().Free(mailbox.Call, mailbox.Amount{Count: 1, Bytes: bytes})
}

// Exempt keeps an admitted call from counting toward Admission.Calls, until undo is called.
func (h *Host) Exempt() (undo func()) { return h.mailbox().Exempt() }

// openCalls returns the number of calls, messages and callbacks that wait or run.
func (h *Host) openCalls() int {
	if box := h.box.Load(); box != nil {
		return box.Counts().Len()
	}
	return 0
}

// Stream is like Admit, for work that Admission doesn't limit. It never fails.
func (h *Host) Stream() { _ = h.mailbox().Reserve(mailbox.Callback, mailbox.Amount{Count: 1}) }

// Streamed releases the slot that Stream took.
func (h *Host) Streamed() { h.mailbox().Free(mailbox.Callback, mailbox.Amount{Count: 1}) }

// Close stops the actor once all accepted calls have been answered. It does not wait. No more timers or monitors begin,
// and those that have called Go are canceled.
func (h *Host) Close() {
	h.closing.Store(true)
	box := h.mailbox()
	if !box.WhenEmpty(func() { go h.End(nil) }) { // The caller of that function may hold a lock.
		h.End(nil)
	} else if q, ok := h.Queue().(vatQueue); ok {
		q.Do(func() {
			if box.Counts().Calls == 0 {
				q.Interrupt(nil, (*releasedError)(h))
			}
		})
	}
}

// Blocked returns how long the next call has been waiting for its turn. If the time is long, a method is probably
// blocked without having called Go.
func (h *Host) Blocked() time.Duration {
	if h.openCalls() < 2 {
		return 0
	}
	return h.Queue().Blocked()
}

// Busy says what has kept calls waiting for a long time, or returns "" if nothing has.
func (h *Host) Busy() string {
	if q := h.Queue(); q != nil {
		return q.Busy()
	}
	return ""
}
