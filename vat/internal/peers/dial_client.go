package peers

import (
	"context"
	"fmt"
	"time"

	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// A listening client is often behind a NAT that drops packets, and calls wait during a dial. So that dial is just long
// enough to survive one lost SYN.
const clientDial = 2 * time.Second

var errClientDial = fmt.Errorf("no connection within %v: %w", clientDial, context.DeadlineExceeded)

// limitClientDial returns a context that is canceled after clientDial. It sets no deadline, because the network would
// divide that short time among the client's addresses.
func limitClientDial(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(clientDial, func() { cancel(errClientDial) })
	return ctx, func() { timer.Stop(); cancel(nil) }
}

// logUnreachable logs the first failed dial of each listening client, in a turn.
func (ps *Peers) logUnreachable(id rpc.VatID, err error) {
	if ps.warned[id] || ps.ctx.Err() != nil {
		return
	}
	if len(ps.warned) >= maxUnreached {
		clear(ps.warned)
	}
	ps.warned[id] = true
	ps.repeats.Warn("cannot reach a listening client, so its calls are proxied", "peer", id, "err", err,
		"remedy", "open or forward its port and set its ClientConfig.Advertise, or leave its ClientConfig.Listen empty")
}
