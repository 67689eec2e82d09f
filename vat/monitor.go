package vat

import (
	"context"
	"errors"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/transport/vatnet"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/gocapnp"
	"github.com/vatwork/vatwork/vat/ref"
)

// Monitor runs f like a method of the actor self when x is lost for good: its actor has stopped, or its session or node is
// lost. reason says which. A restart is no loss. If x is lost already, f runs at once.
//
// Unlike [Watch], Monitor does not keep the object alive. The monitor ends with the instance of self, or when cancel is
// called: f does not begin after that.
func Monitor[C ref.Kind](self Actor, x C, f func(ctx context.Context, reason error)) (cancel func(), err error) {
	if f == nil {
		return nil, errNoCallback
	}
	v := self.Vat()
	return self.scope.Monitor(func(lost func(error)) func() {
		ctx, stop := context.WithCancel(v.ctx)
		c := ToClient(v, x)
		go func() {
			if err := v.monitor(ctx, c); ctx.Err() == nil {
				lost(err)
			}
		}()
		return stop
	}, f)
}

// monitor waits until c is lost, or ctx ends. It releases c as soon as the host knows of the watch.
func (v *Vat) monitor(ctx context.Context, c capnp.Client) error {
	if !c.IsValid() {
		return errors.New("the monitored reference is null")
	}
	_ = c.Resolve(ctx) // The call below reports the error.
	answer, release := vatnet.Watched(c).UntilBroken(ctx, nil)
	defer release()
	d := v.local.Find(c)
	ended, reason := v.peers.EndOf(d)
	v.local.Loop.Run(d.Release)
	c.Release()
	if _, err := answer.Struct(); !capnp.IsUnimplemented(err) {
		return gocapnp.WithoutMethod(err)
	}
	select {
	case <-ended: // blocks forever for a plain object of this vat
		return engine.ErrorOf(reason())
	case <-ctx.Done():
		return nil
	}
}
