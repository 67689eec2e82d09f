package capability

import "github.com/vatwork/vatwork/transport/vatnet"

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
// waits in the mailbox like any other call. See docs/wire.md.
const LeftID = 0xd3b1f6c2a87e4951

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

// BuiltinOf returns the built-in interface with an ID, or NotBuiltin.
func BuiltinOf(id uint64) Builtin {
	for i := range builtins {
		if builtins[i].id == id {
			return Builtin(i)
		}
	}
	return NotBuiltin
}

// ID returns the ID of the interface.
func (i Builtin) ID() uint64 { return builtins[i].id }

// OnlyAsks reports whether the interface only asks about an object. Narrowed references allow such calls, and don't count them.
func (i Builtin) OnlyAsks() bool { return builtins[i].onlyAsks }
