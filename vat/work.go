package vat

import (
	"errors"

	"github.com/vatwork/vatwork/actors/host"
	"github.com/vatwork/vatwork/vat/internal/engine"
)

// Refuse returns the error with which a method or a server interceptor declines a call before it has done anything:
//
//	if w.running >= w.slots {
//		return Job{}, vat.Refuse(errors.New("the worker is busy"))
//	}
//
// The call fails as overloaded, with [NotRun] and with the text and codes of reason, so it is safe to retry. A reference from
// FindBalanced first tries the other members of its group. The method may wrap the error. An error that it has got from a call of its
// own is no refusal, even if that call was refused.
func Refuse(reason error) error {
	if reason == nil {
		reason = errors.New("the call was refused")
	}
	return &engine.Refusal{Reason: reason}
}

// AsWork makes a graceful stop wait for the actor, as it does for a call in flight: until the actor has stopped, or its last reference
// is released. Use it for a job or a session that a method hands out, and whose calls are still to come.
//
// Meanwhile the vat serves all calls on the actor, whoever holds it by then, and refuses other new work. If the stop runs out of time,
// its error names the actor. Holders should release such an actor, and not leave that to the garbage collector. One that is published
// or kept alive has to stop itself.
func AsWork() SpawnOption { return func(o *host.Config) { o.IsWork = true } }

// IsWork implements engine.Worker.
func (o *owner) IsWork() bool { return o.isWork }

func (o *owner) endWork() {
	if o.isWork {
		o.vat.k.Stop.CountWork(-1)
	}
}
