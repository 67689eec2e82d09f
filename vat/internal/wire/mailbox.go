package wire

import "github.com/vatwork/vatwork/vat/internal/rpc"

// mailbox reads or writes the vatnet.Mailbox of o, a CapDescriptor with senderHosted.
func (x *coder) mailbox(o object, m **rpc.Mailbox) {
	if x.writes && *m == nil || x.ofLevelOne {
		return
	}
	to := x.child(o, 0, 2, 0)
	if to.size == 0 {
		return
	}
	box := made(x, m)
	x.uint64(to, 0, &box.ID)
	x.uint32(to, 8, &box.Count)
	x.uint32(to, 12, &box.Bytes)
}
