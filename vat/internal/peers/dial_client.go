package peers

import (
	"context"
	"fmt"
	"time"

	"github.com/vatwork/vatwork/vat/internal/session"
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

// logUnreachable logs the first failed dial of each run of a listening client, in a turn.
func (p *peer) logUnreachable(err error) {
	if ps := p.all; ps.ctx.Err() == nil && ps.noteWarning(p.session) {
		ps.repeats.Warn("cannot reach a listening client, so its calls are proxied", "peer", p.id, "err", err,
			"remedy", "open or forward its port and set its ClientConfig.Advertise, or leave its ClientConfig.Listen empty")
	}
}

// noteWarning records a warning about the listening client of s, and reports whether it is the first one for that run.
func (ps *Peers) noteWarning(s *session.Session) bool {
	if ps.warned[s.Peer()] == s.Run() {
		return false
	}
	if len(ps.warned) >= maxUnreached {
		clear(ps.warned)
	}
	ps.warned[s.Peer()] = s.Run()
	return true
}
