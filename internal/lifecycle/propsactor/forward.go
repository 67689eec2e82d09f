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

// guardForward is the members' context decorator. protoactor's Forward refuses system messages, such as Started and Terminated, but
// doesn't recognize them in the envelope that our receiver middleware causes.
//
// A context that the program has decorated stays as it is, because its actor may assert its type. It has envelopes without us, too.
func guardForward(next actor.ContextDecoratorFunc) actor.ContextDecoratorFunc {
	return func(c actor.Context) actor.Context {
		if plain, ok := c.(plainContext); ok {
			c = forwardGuard{plain}
		}
		return next(c)
	}
}

type forwardGuard struct{ plainContext }

// Forward implements actor.Context. It logs what protoactor does.
func (c forwardGuard) Forward(pid *actor.PID) {
	if msg, isSystem := c.Message().(actor.SystemMessage); isSystem {
		c.Logger().Error("SystemMessage cannot be forwarded", "message", msg)
		return
	}
	c.plainContext.Forward(pid)
}
