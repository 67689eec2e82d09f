package engine

import (
	"context"
	"errors"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/capability/gate"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// Unless it is part of a batch (batch.go), a one-way message is an ordinary call whose sender does not wait. It is marked as a streaming call that belongs to no
// stream: so the mailbox admits it, and its failure affects no other call.

type oneWayKey struct{}

type oneWayContext struct {
	context.Context
	isBare bool // The context has no metadata, no gate and no Start. Its messages need not look for them.
}

func (c *oneWayContext) Value(key any) any {
	if _, ok := key.(oneWayKey); ok {
		return true
	}
	return c.Context.Value(key)
}

// OneWay implements vat.OneWay.
func OneWay(ctx context.Context) context.Context {
	if ctx == nil {
		return nil // The call reports that.
	}
	return &oneWayContext{ctx, ctx.Value(metadataKey{}) == nil && ctx.Value(gate.Key{}) == nil && ctx.Value(sentKey{}) == nil}
}

var errOneWayResults = errors.New("the method has results, so it can't be called with a context of vat.OneWay")

var oneWayStream = func() *Stream {
	s := new(Stream)
	s.isKnown.Store(true)
	s.caller.Store(&rpc.CallContext{IsStreaming: true})
	return s
}()

// IsOneWay reports whether the context of c comes from OneWay.
func (c *Call) IsOneWay() bool { return c.isOneWay }

// Post sends c as a one-way message. It waits for room, but not for the method. If it returns nil, a later failure is a
// dead letter.
func (c *Call) Post() error {
	if c.to == nil || c.to.err != nil || c.params.Err != nil || c.ctx.Err() != nil && !IsForgotten(c.ctx) {
		return c.send(posted) // fails
	}
	c.e = c.to.engineFor(c.ctx)
	if isPosted, err := c.postBatched(); isPosted && err == nil {
		c.recycle()
		return nil
	} else if isPosted {
		return c.explain(err)
	}
	release, err := c.takeCredit(amount{1, c.local.Content.(*wire.Content).Size()})
	if err != nil {
		return c.explain(err)
	}
	c.ctx = context.WithValue(context.WithoutCancel(c.ctx), oneWayKey{}, nil)
	c.callback = func() {
		release()
		if err := c.failure(); err != nil {
			c.e.deadLetter(c.method, err)
		}
	}
	if err := c.send(posted); err != nil {
		release()
		return err
	}
	return nil
}

func (e *Engine) deadLetter(m *capnp.Method, err error) {
	if e.DeadLetter != nil {
		e.DeadLetter(*m, err)
	} else {
		e.Logger.Warn("one-way message failed", "err", err)
	}
}
