package peers

import (
	"capnproto.org/go/capnp/v3"
	rpccp "capnproto.org/go/capnp/v3/std/capnp/rpc"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// A Tap sees each message before it is sent, and before it is read. It must not keep the message.
type Tap func(out bool, peer *transport.Hello, frame *capnp.Message)

// Kinds is a set of kinds of messages: bit n stands for member n of Message in rpc.capnp.
type Kinds uint32

// AllKinds has all kinds of messages.
const AllKinds = ^Kinds(0)

func (k Kinds) has(kind rpccp.Message_Which) bool { return k == AllKinds || k&(1<<kind) != 0 }

// tapping is a Tap with the kinds of messages that it wants.
type tapping struct {
	tap   Tap
	kinds Kinds
}

// SetTap replaces the Tap. From now on, tap is called for messages of the given kinds. It may be nil. For
// other messages, only the first bytes are read.
func (ps *Peers) SetTap(tap Tap, kinds Kinds) {
	if tap == nil || kinds == 0 {
		ps.tapping.Store(nil)
		return
	}
	ps.tapping.Store(&tapping{tap, kinds})
}

// tapOut shows the tap a frame that is going to be sent.
func (ps *Peers) tapOut(hello *transport.Hello, frame []byte) {
	if t := ps.tapping.Load(); t != nil && t.kinds.has(wire.NumberOf(frame)) {
		if msg, err := capnp.Unmarshal(frame); err == nil {
			t.tap(true, hello, msg)
		}
	}
}

// tapIn shows the tap a frame that has arrived.
func (ps *Peers) tapIn(hello *transport.Hello, frame *capnp.Message) {
	if t := ps.tapping.Load(); t != nil {
		if m, err := rpccp.ReadRootMessage(frame); err == nil && t.kinds.has(m.Which()) {
			t.tap(false, hello, frame)
		}
	}
}
