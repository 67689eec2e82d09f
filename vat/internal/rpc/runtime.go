package rpc

import "github.com/vatwork/vatwork/internal/core/capability"

// Unsubscribe ends the subscriptions that were made with the same Message.Route. It waits in the mailbox behind them.
var Unsubscribe = Method{Interface: capability.LeftID}

// Withdraw is capability.Withdraw.
var Withdraw = Method{Interface: capability.Withdraw.InterfaceID, Ordinal: capability.Withdraw.MethodID}
