package narrow

import (
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// Other implementations, two-party peers and vats of 40003adb take no permits. A call that was sent to one is exposed: no clock stops it
// there. So its loan lasts until the peer has confirmed the call's end, or else until the peer must have noticed that its connection is
// lost. Revocations fail meanwhile. The vats that have lent the call's permits are told, so that they don't rely on a lapse either.

// lostCallTime is how long a vat can take to notice a lost connection, with the default of transport.Limits.KeepAlive: a minute without an
// answer to its probes, and another if it has sent data just before the first was over. The rest is a margin for the kernel's timers.
const lostCallTime = 2*time.Minute + 5*time.Second

// Expose implements session.Lender.
func (t *Table) Expose(c *session.Call) (confirm func()) {
	sources := t.appendSources(nil, c)
	if len(sources) == 0 {
		return nil
	}
	l := t.newLoan(sources)
	l.call = c.Results
	l.call.WhenEnded(func(*rpc.Exception) { l.call, l.timer = nil, t.after(lostCallTime, l.settle) })
	l.expose()
	return func() {
		if l.timer != nil {
			l.timer.Stop()
		}
		l.settle()
	}
}

// expose marks l, and the loans of other vats that it depends on.
func (l *loan) expose() {
	l.isExposed = true
	for _, source := range l.sources {
		b, ok := source.(*borrowed)
		if !ok || b.isExposed {
			continue
		}
		b.isExposed = true
		write := func(s capnp.Struct) error {
			vatnet.Narrowing_expose_Params(s).SetPermit(b.id)
			return nil
		}
		release(callVat(b.peer.session, exposeMethod, write, nil, func(_ capnp.Struct, err error) { b.isExposed = err == nil }))
	}
}

func (p *peer) answerExpose(c *session.Call, params vatnet.Narrowing_expose_Params) error {
	if l := p.loans[params.Permit()]; l != nil {
		l.expose()
	}
	return returnResults(c, nil, nil)
}
