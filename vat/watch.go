package vat

import (
	"context"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/transport/vatnet"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/gocapnp"
	"github.com/vatwork/vatwork/vat/ref"
)

// Watch reports when x is lost for good, as [Vat.Watch] does.
func Watch[C ref.Kind](ctx context.Context, v *Vat, x C) <-chan error {
	c := ToClient(v, x)
	defer c.Release()
	return v.Watch(ctx, capnp.ClientKind(c))
}

// Watch reports when c is lost for good: its object has stopped, the session is lost, or the node
// is dead. The channel gets one error that says why, and is then closed. It is also closed when ctx
// ends, or the vat closes.
//
// Watch borrows c, a client of any interface. It holds a reference until it reports, so the object is not released meanwhile.
// If the host is not a Vatwork vat, Watch only notices the loss of the session.
func (v *Vat) Watch(ctx context.Context, c capnp.ClientKind) <-chan error {
	lost := make(chan error, 1)
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.ctx.Err() != nil {
		close(lost)
		return lost
	}
	watched := capnp.Client(c).AddRef()
	v.watches.Go(func() {
		defer close(lost)
		defer watched.Release()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(v.ctx, cancel)()
		if err := v.untilBroken(ctx, watched); err != nil && ctx.Err() == nil {
			lost <- err
		}
	})
	return lost
}

// untilBroken waits until c is broken, or ctx ends.
func (v *Vat) untilBroken(ctx context.Context, c capnp.Client) error {
	answer, release := vatnet.Watched(c).UntilBroken(ctx, nil)
	defer release()
	_, err := answer.Struct()
	if err == nil || !capnp.IsUnimplemented(err) || !c.IsValid() {
		return gocapnp.WithoutMethod(err)
	}
	// The host does not implement Watched. If it is a peer, wait for the end of its session.
	d := v.local.Find(c)
	ended, reason := v.peers.EndOf(d)
	v.local.Loop.Run(d.Release)
	select {
	case <-ended: // blocks forever if ended is nil
		return engine.ErrorOf(reason())
	case <-ctx.Done():
		return nil
	}
}
