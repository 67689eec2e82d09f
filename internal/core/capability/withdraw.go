package capability

import (
	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/core/builtin"
)

// Barrier is a method that no object has. It waits in the mailbox, so its answer shows that earlier calls have begun.
var Barrier = capnp.Method{InterfaceID: builtin.Watcher, MethodID: 1<<16 - 2, MethodName: "queued"}

// Withdraw is another such method. A vat answers it without waiting for the object: see follow.Withdraw.
var Withdraw = capnp.Method{InterfaceID: Barrier.InterfaceID, MethodID: 1<<16 - 3, MethodName: "withdrawQueued"}

// WithdrawSize is the size of the parameters of Withdraw, and of its results.
var WithdrawSize = capnp.ObjectSize{DataSize: 8}

// WithdrawParams are the parameters of Withdraw. Its results are one UInt32: the number of calls that are left.
type WithdrawParams struct {
	Route      uint32 // of the calls: see rpc.Message
	OnlyCounts bool
}

// ReadWithdraw decodes the parameters of Withdraw.
func ReadWithdraw(s capnp.Struct) WithdrawParams { return WithdrawParams{s.Uint32(0), s.Bit(32)} }

// Write encodes p.
func (p WithdrawParams) Write(s capnp.Struct) {
	s.SetUint32(0, p.Route)
	s.SetBit(32, p.OnlyCounts)
}
