package vat

import (
	"github.com/vatwork/vatwork/vat/internal/flow"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// DescribeMailbox implements session.MailboxHost.
func (h *relayHost) DescribeMailbox(isIndirect bool) *rpc.Mailbox {
	return flow.DescribeMailbox(h.object, isIndirect || !h.isFront()) // A durable object's relay is its own capability.
}
