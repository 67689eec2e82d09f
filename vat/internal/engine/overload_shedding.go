package engine

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/vatwork/vatwork/internal/core/capability/meter"
	"github.com/vatwork/vatwork/internal/core/mailbox"
)

// This file connects calls that have waited in a mailbox with its shedding.

// shortWait is the wait below which a call skips the checks for overload.
const shortWait = 100 * time.Microsecond

// arrive notes when m enters its mailbox, if anything needs that. now is from Engine.Uptime, or 0.
func (m *Incoming) arrive(now time.Duration) {
	m.began = now
	if now != 0 {
		return
	}
	if _, hasDeadline := m.Deadline(); hasDeadline || m.e.Meter != nil || m.e.IsObserved() {
		m.began = m.e.Uptime()
	}
}

// Budget implements mailbox.Budgeted.
func (m *Incoming) Budget() (_ mailbox.Budget, ok bool) {
	deadline, ok := m.Deadline()
	if !ok || !m.entry.Kind.IsCall() || m.call.Caller.Stream != 0 || m.isForgotten.Load() || m.call.Method.IsRuntime() {
		return mailbox.Budget{}, false
	}
	return mailbox.Budget{Arrival: m.e.Started().Add(m.began), Deadline: deadline}, true
}

// runOrShed runs the method of a call that has waited, unless its mailbox sheds it.
func (m *Incoming) runOrShed(b mailbox.Budget, now time.Duration) error {
	box, began := &m.binding.box, m.e.Started().Add(now)
	if box.ShouldShed(b, began) {
		return meter.ErrShed
	}
	err := m.at().run(m, m)
	j := m.job.Load()
	box.NoteRun(mailbox.Run{Budget: b, Began: began, Outcome: m.outcomeOf(err), IsDetached: m.wentOn.Load() && (j == nil || !j.hasSlot()), Workers: j.workers()})
	return err
}

// outcomeOf classifies the end of the method of m, which has returned err.
func (m *Incoming) outcomeOf(err error) mailbox.Outcome {
	switch {
	case m.ending == tailCalled && err == nil:
		return mailbox.Succeeded
	case m.Err() != nil:
		return mailbox.Canceled
	case err == nil:
		return mailbox.Succeeded
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		return mailbox.TimedOut
	}
	return mailbox.Failed
}
