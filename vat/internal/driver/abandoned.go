package driver

import (
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// An abandoned call has outlived its caller, who has passed on references from its results. It implements Caller.
type abandoned struct {
	results *session.Response
	onEnd   func(error)
}

// Abandon takes over the local caller's hold on results, in a turn, if others still use them. It reports whether it has.
// Then it calls onEnd with the call's outcome, outside of a turn.
func Abandon(results *session.Response, onEnd func(error)) bool {
	if results.Failure() != nil || !results.Abandon() {
		return false
	}
	results.Owner = &abandoned{results, onEnd}
	return true
}

func (a *abandoned) Returned() turns.Task {
	var err error
	if failure := a.results.Failure(); failure != nil && !a.results.IsUnneeded() {
		err = fault.ErrorOf(failure)
	}
	a.results.Forget()
	return turns.Func(func() { a.onEnd(err) })
}

func (a *abandoned) Fail(err error) { go a.onEnd(err) }
