package driver

import (
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// Thin messages come in hundreds, so they share a turn. After a panic, the rest get another one.

// A ThinCall is what a session.ThinHost makes of a peer's messages.
type ThinCall interface {
	Deliver() turns.Task // like that of a Host
	Fail(error)
}

// A ThinCaller is the owner of a session.ThinQuestion.
type ThinCaller interface {
	Succeeded() // is called between turns
	Fail(error)
}

// deliverThin delivers the messages that follow at most so many calls, and returns the others.
func (e *Driver) deliverThin(all []session.ThinDelivery, calls int) []session.ThinDelivery {
	isDue := func() bool { return len(all) > 0 && all[0].After <= calls }
	for isDue() {
		var next session.Thin
		e.protect(func() {
			for isDue() {
				next, all = all[0].Thin, all[1:]
				e.After(next.(ThinCall).Deliver())
			}
		}, func(err error) { next.(ThinCall).Fail(err) })
	}
	return all
}

// endThin tells thin questions that they have succeeded.
func (e *Driver) endThin(all []session.Thin) {
	for len(all) > 0 {
		var next session.Thin
		e.protect(func() {
			for len(all) > 0 {
				next, all = all[0], all[1:]
				next.(ThinCaller).Succeeded()
			}
		}, func(err error) { next.(ThinCaller).Fail(err) })
	}
}

// LastTask returns the latest argument of After if the loop hasn't collected it yet, and otherwise nil. A turn may add to its work.
func (e *Driver) LastTask() turns.Task {
	if len(e.tasks) == 0 {
		return nil
	}
	return e.tasks[len(e.tasks)-1]
}
