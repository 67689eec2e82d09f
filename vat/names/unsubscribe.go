package names

import (
	"errors"

	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/ref"
)

// unsubscribe ends the subscriptions of f at an object that it has left. It doesn't wait for the object.
func (f *finder) unsubscribe(former ref.Ref) {
	e, loan := f.relay.Engine(), engine.RefIn(former).Lend()
	e.Loop.Run(func() {
		to := loan.Take(e)
		defer to.Release()
		e.Core.Unsubscribe(to, f.route)
	})
}

// endsSubscriptions reports whether f has to end its subscriptions at a host that it leaves. last is the reference to which it sent
// them. why is nil if it has chosen a better host.
func (f *finder) endsSubscriptions(former *offer, last ref.Ref, why error) bool {
	switch {
	case errors.Is(why, superseded), isBeyondMaxWatches(why):
		return true
	case why == nil: // Another member may lead to the same durable object, and FindBalanced has no one member anyway.
		return former.Role != Active || !former.isDurable && f.balancer == nil
	}
	// A node that stops ends the subscriptions at its own objects, after their backlog. It may have published another vat's.
	return !former.isDurable && f.balancer == nil && vat.HostOf(f.vat, last) != former.Holder
}
