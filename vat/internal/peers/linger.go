package peers

import (
	"github.com/vatwork/vatwork/internal/base/stop"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// isResult reports whether m has the outcome of a call that a graceful stop would have waited for. The answers to probes and to the
// runtime's own questions don't keep a closing connection open.
func isResult(m *rpc.Message) bool {
	return m.Kind == rpc.Return && m.Returns != rpc.Canceled && m.Method != rpc.Method{} && m.Method.Class() != stop.Background
}

// Linger implements stop.Lingerer. It follows conn.close, so the loop no longer uses c.
func (c *conn) Linger(sample func() stop.Sample, done <-chan struct{}) {
	if ps := c.peer.all; ps.cfg.Linger != nil {
		ps.cfg.Linger(stop.Link{Peer: ps.nameOf(c.peer.id, c.hello.Name), Results: c.results, Sample: sample, Done: done})
	}
}
