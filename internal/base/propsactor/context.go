package propsactor

import (
	"fmt"

	"github.com/asynkron/protoactor-go/actor"
)

// plainContext has the exported interfaces of protoactor's own context. Programs may assert any of them.
type plainContext interface {
	actor.Context
	actor.Supervisor
	actor.MessageInvoker
	fmt.Stringer
	fmt.GoStringer
}

// wrapContext is the members' first context decorator, so the program's decorators wrap its result.
func (a *Actor) wrapContext(next actor.ContextDecoratorFunc) actor.ContextDecoratorFunc {
	return func(c actor.Context) actor.Context {
		if plain, ok := c.(plainContext); ok {
			c = newMemberContext(a, plain, actor.Context.ReenterAfter)
		}
		return next(c)
	}
}

// A memberContext tells a member of the work that its actor keeps outside of the mailbox. Future is a type parameter because it is
// a pointer in some versions of protoactor, and an interface in others.
type memberContext[Future any] struct {
	plainContext
	actor   *Actor
	reenter func(actor.Context, Future, func(any, error))
}

func newMemberContext[Future any](a *Actor, c plainContext, reenter func(actor.Context, Future, func(any, error))) actor.Context {
	return any(&memberContext[Future]{c, a, reenter}).(actor.Context)
}

// Forward implements actor.Context. Our receiver middleware puts each message into an envelope. In there, protoactor wouldn't
// recognize a system message, which it refuses to forward, or see a message's priority.
func (c *memberContext[Future]) Forward(pid *actor.PID) {
	msg, header := c.Message(), c.MessageHeader()
	switch _, isSystem := msg.(actor.SystemMessage); {
	case isSystem:
		c.Logger().Error("SystemMessage cannot be forwarded", "message", msg)
	case c.Sender() == nil && (header == nil || header.Length() == 0):
		c.Send(pid, msg)
	default:
		c.plainContext.Forward(pid)
	}
}

// Stash implements actor.Context.
func (c *memberContext[Future]) Stash() {
	if m := c.actor.member(c.Self()); m != nil {
		m.mailbox.stashCurrent(c.Message())
	}
	c.plainContext.Stash()
}

// ReenterAfter implements actor.Context. The continuation is work until it has run, unless its message may be lost.
func (c *memberContext[Future]) ReenterAfter(f Future, continuation func(any, error)) {
	m := c.actor.member(c.Self())
	if _, isOptional := c.Message().(actor.IgnoreDeadLetterLogging); m == nil || isOptional {
		c.reenter(c.plainContext, f, continuation)
		return
	}
	m.continuations.Add(1)
	c.reenter(c.plainContext, f, func(result any, err error) {
		defer m.continuations.Add(-1)
		run := func() { m.handle(func() { continuation(result, err) }) }
		if a := m.actor; a.isShuttingDown() {
			a.host.AsShutdown(run)
		} else {
			run()
		}
	})
}
