package capability

import (
	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/vatnet"
)

// A Builtin is one of the interfaces in vatnet.capnp that objects don't implement. The zero value stands for all others.
type Builtin uint8

const (
	NotBuiltin Builtin = iota
	Watched            // waits until the object is lost
	Serving            // health checks, and the limit of the mailbox
	Described          // the object's schema
	Narrowing          // makes and revokes narrowed references
	Batch              // several messages in one call
	Deadlocks          // follows a call that waits
	NoOp               // follows earlier calls
)

// LeftID is the ID of an interface whose only method ends the caller's subscriptions at an object. Unlike those above, it
// waits in the mailbox like any other call. See docs/contributing/wire.md.
const LeftID = 0xd3b1f6c2a87e4951

// Barrier is a method that no object has. It waits in the mailbox, so its answer shows that earlier calls have begun. Its
// interface is Watcher of names.capnp.
var Barrier = capnp.Method{InterfaceID: 0xcdca0995e4d2518c, MethodID: 1<<16 - 2, MethodName: "queued"}

// Withdraw is another method of that interface. A vat answers it without waiting for the object: see follow.Withdraw.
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

var builtins = [...]struct {
	id       uint64
	onlyAsks bool
}{
	Watched:   {vatnet.Watched_TypeID, true},
	Serving:   {vatnet.Serving_TypeID, true},
	Described: {vatnet.Described_TypeID, true},
	Narrowing: {vatnet.Narrowing_TypeID, false},
	Batch:     {vatnet.Batch_TypeID, false},
	Deadlocks: {vatnet.Deadlocks_TypeID, false},
	NoOp:      {vatnet.NoOp_TypeID, false},
}

// BuiltinOf returns the built-in interface with an ID, or NotBuiltin. Every call needs it, so it doesn't search the table.
func BuiltinOf(id uint64) Builtin {
	switch id {
	case vatnet.Watched_TypeID:
		return Watched
	case vatnet.Serving_TypeID:
		return Serving
	case vatnet.Described_TypeID:
		return Described
	case vatnet.Narrowing_TypeID:
		return Narrowing
	case vatnet.Batch_TypeID:
		return Batch
	case vatnet.Deadlocks_TypeID:
		return Deadlocks
	case vatnet.NoOp_TypeID:
		return NoOp
	}
	return NotBuiltin
}

// ID returns the ID of the interface.
func (i Builtin) ID() uint64 { return builtins[i].id }

// OnlyAsks reports whether the interface only asks about an object. Narrowed references allow such calls, and don't count them.
func (i Builtin) OnlyAsks() bool { return builtins[i].onlyAsks }

// LimitMethod is the ordinal of Serving.limit. A vat answers it without waiting for the object.
const LimitMethod = 1
