package engine

import (
	"fmt"
	"slices"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/internal/lifecycle/stop"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// A graceful stop looks at all mailboxes and sessions again and again. So calls pay nothing for it at other times.

// A Count counts the calls and messages of each stop.Class.
type Count [stop.Background + 1]int

// Awaited returns the number of those that a stop waits for.
func (n Count) Awaited() int { return n[stop.Work] + n[stop.Incidental] + n[stop.Callback] }

// A Survey is the state of a stopping vat at one moment.
type Survey struct {
	session.Workload
	HasWork   bool     // of the class stop.Work
	IsIdle    bool     // Nothing is in progress in this vat, except for callbacks that have been canceled.
	IsSettled bool     // Nor is anything in the peers that are stopping, too.
	Callbacks []Handle // timers, monitors and reminders that are running, and haven't been canceled
	Progress  uint64   // changes when work makes a call
	Lost      int      // one-way messages that the stop was waiting for when their sessions ended

	AwaitsOnlyPages bool // All work has ended, except for the calls that EndPageSubscriptions would end.
}

// Held describes the calls that are outside of mailboxes.
type Held struct {
	Count                               // of those that neither sessions nor parcels count
	Hostless map[*session.Response]bool // those that wait for a name or kind that no node offers
}

// Survey finds out what is left, and updates Drain.HasWork and Drain.HasAccepted. It calls others in a turn.
//
// Stopping peers don't stay for hostless calls: they can't serve them, but their next run may.
func (e *Engine) Survey(s *actors.Supervisor, others func() Held) (now Survey) {
	d := &e.Core.Drain
	admitted, admittedWork, isFinishing := d.Admitted.Load(), d.AdmittedWork.Load(), e.isFinishing()
	admittedCallbacks, hasShutdowns := d.AdmittedCallbacks.Load(), e.AwaitedShutdowns() > 0
	var n Count
	if isFinishing {
		for _, box := range e.Mailboxes(s) {
			for w := range e.Queued(box) {
				if w.Kind == KindCanceled {
					continue
				}
				n[w.Class] += w.Count()
				e.WatchMailbox(box)
				if w.Kind == KindCallback {
					now.Callbacks = append(now.Callbacks, w.Handle)
				}
			}
		}
	}
	e.Loop.RunAfter(func() {
		held := others()
		var subscribed pageSubscriptions
		if isFinishing && held.Count[stop.Work] > 0 {
			subscribed = e.pageSubscriptions()
		}
		pages := subscribed.pages
		n[stop.Work], n[stop.Incidental] = n[stop.Work]-pages, n[stop.Incidental]+pages // for their holds
		for class, count := range held.Count {
			n[class] += count
		}
		hasShutdowns = hasShutdowns || e.AwaitedShutdowns() > 0
		isActive := n.Awaited() > 0 || hasShutdowns || !isFinishing || d.Admitted.Load() != admitted
		for _, w := range e.unacknowledged() {
			n[w.Class]++
			isActive = isActive || !held.Hostless[w.Results]
		}
		now.Workload, now.Progress, now.Lost = e.Core.Workload(), d.AdmittedWork.Load(), e.drain.lost
		now.HasWork = !isFinishing || n[stop.Work] > 0 || now.HasAccepted || now.Progress != admittedWork
		d.HasAccepted.Store(now.HasWork)
		hasWork := now.HasWork || n[stop.Callback] > 0 || d.AdmittedCallbacks.Load() != admittedCallbacks
		d.HasWork.Store(hasWork || pages > 0)
		now.AwaitsOnlyPages = pages > 0 && !hasWork && !hasShutdowns
		now.IsIdle = !now.HasWork && n.Awaited() == 0 && !hasShutdowns && !now.HasCalls && d.Admitted.Load() == admitted
		isOnlyHostless := len(held.Hostless) > 0 && !isActive && !e.Core.HasCallsBesides(held.Hostless)
		e.drain.peers.isIdle = now.IsIdle || isOnlyHostless
		now.IsSettled = e.exchangeStatus(now.IsIdle, now.AwaitsPeers || subscribed.hasAny) // for Response.IsFinite
	})
	return now
}

// CancelCallbacks cancels the contexts of the running callbacks.
func (now Survey) CancelCallbacks() {
	for _, callback := range now.Callbacks {
		callback.Cancel(errStopping.AfterRun()) // Its calls fail with this cause, and may have begun.
	}
}

// DescribeCallbacks describes the running callbacks for an error, or returns "" if there are none.
func (now Survey) DescribeCallbacks() string {
	if len(now.Callbacks) == 0 {
		return ""
	}
	return fmt.Sprintf("%d callbacks were still running, such as %s (if it is endless, let it call vat.GoUntilShutdown, so that it "+
		"ends with the stop)", len(now.Callbacks), now.Callbacks[0].Title())
}

// Emptied returns a channel that gets a value when it is worth repeating the latest Survey early.
func (e *Engine) Emptied() <-chan struct{} { return e.drain.emptied }

// noteEmptied is called when the queue of b has run out.
func (d *drain) noteEmptied(b *binding) {
	if d.watched.Load() == &b.box {
		d.surveySoon()
	}
}

func (d *drain) surveySoon() {
	select {
	case d.emptied <- struct{}{}:
	default:
	}
}

// unacknowledged returns the sent messages that a stop waits for, in a turn.
func (e *Engine) unacknowledged() []Work { return slices.DeleteFunc(e.Sent(), Work.IsLongLived) }

// Leftover describes the work in mailboxes that a stop cuts off: everything that Survey waits for, except for running
// callbacks. It leaves out the calls of peers whose sessions have calls in flight, because those are counted, too.
// admitted is an earlier value of Drain.Admitted, which reveals a chain of messages that is between two mailboxes.
func (e *Engine) Leftover(s *actors.Supervisor, admitted uint64) (texts []string) {
	boxes := e.Mailboxes(s)
	var calls, messages, callbacks, sent int
	isCounted := map[*session.Session]bool{}
	e.Loop.Run(func() { // Open parcels close before this turn.
		for _, peer := range e.Core.Sessions() {
			isCounted[peer] = peer.HasCalls()
		}
		for _, w := range e.unacknowledged() {
			if box := w.ArrivedAt(); box == nil || !slices.Contains(boxes, box) {
				sent += w.Count()
			}
		}
	})
	for _, box := range boxes {
		for w := range e.Queued(box) {
			switch {
			case isCounted[w.From]:
			case w.Kind == KindFunction:
				callbacks += w.Count()
			case w.Kind == KindCall:
				calls += w.Count()
			case w.Kind == KindMessage:
				messages += w.Count()
			}
		}
	}
	if calls+messages+sent > 0 {
		texts = append(texts, fmt.Sprintf(
			"%d calls and %d one-way messages were left in mailboxes, and %d sent messages were not acknowledged", calls, messages, sent))
	}
	m := e.drain.lastLink.Load()
	if m != nil && (messages > 0 || e.Core.Drain.Admitted.Load() != admitted) {
		texts = append(texts, (*m).Title()+" was sending further messages (if that chain is endless, send them with the actor's "+
			"context, self.Context() or vat.ActorOf(ctx).Context(), so that it ends with the stop)")
	}
	if callbacks > 0 {
		texts = append(texts, fmt.Sprintf("%d runs of timers, monitors or Do had not finished", callbacks))
	}
	return texts
}
