package rpc

import (
	"github.com/vatwork/vatwork/internal/base/stop"
	"github.com/vatwork/vatwork/internal/core/capability"
)

// Unsubscribe ends the subscriptions that were made with the same Message.Route. It waits in the mailbox behind them.
var Unsubscribe = Method{Interface: capability.LeftID}

// Withdraw is capability.Withdraw.
var Withdraw = Method{Interface: capability.Withdraw.InterfaceID, Ordinal: capability.Withdraw.MethodID}

// IsRuntime reports whether the runtime calls m for its own purposes: m belongs to a built-in interface that carries no
// work of the program, or was declared in package stop. Such calls are needed most when a queue is full, and are bounded
// by what they serve. So they keep their place in every queue, but its limit doesn't refuse them.
func (m Method) IsRuntime() bool {
	switch capability.BuiltinOf(m.Interface) {
	case capability.Watched, capability.Serving, capability.Deadlocks, capability.NoOp:
		return true
	}
	return stop.Declared(m.Interface, m.Ordinal) != stop.Work
}
