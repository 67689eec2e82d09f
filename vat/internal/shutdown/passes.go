package shutdown

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/internal/base/stop"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// passes are the two sets of stop.Pass that a vat issues. Those for any calls are recalled in the phase Retiring, and those for
// calls with a drain token in Recalling. In between, a late pass for any calls goes to a vat whose callbacks have lost their
// token. The vat's loop guards the fields that aren't atomic.
type passes struct {
	anyCalls, tokenCalls passSet
	lastPeers            []rpc.VatID // see serveOnly

	allowsLate bool      // There is time left for late passes.
	progress   uint64    // see survey
	progressAt time.Time // when it last changed
}

type passSet struct {
	open     atomic.Int32
	recalled chan struct{} // of the passes since the last recall; nil if there are none
}

// serveOnly recalls the passes for calls with a token, and issues further ones only to peers. Nodes that stop together need
// them while their actors stop. Otherwise the Shutdown methods on each node would wait for the other node's shards.
func (q *Sequence) serveOnly(peers []rpc.VatID) {
	q.loop.Run(func() {
		q.lastPeers = peers
		q.tokenCalls.recall()
	})
}

// stallTime is how long accepted work has to make no call before a busy object gets a late pass. Until then, calls on
// that object are more likely to be new work than callbacks.
const stallTime = time.Second

// Admit returns a pass for the holder of a reconnecting reference, or nil if the vat would refuse its calls. to is the object
// that it is going to call, or nil if there are several.
func (q *Sequence) Admit(a stop.Applicant, to *engine.Ref) (pass *stop.Pass) {
	q.loop.Run(func() {
		var object graph.Destination
		if to != nil {
			object = to.DestinationFor(to.Engine())
		}
		switch {
		case a.HasToken && (q.Phase() < stop.Recalling || slices.Contains(q.lastPeers, rpc.VatID(a.Peer))):
			pass = q.issue(&q.tokenCalls, func() {})
		case a.HasToken:
		case q.Phase() < stop.Retiring,
			q.allowsLate && q.core.MayIssueLatePass(rpc.VatID(a.Peer), object, time.Since(q.progressAt) >= stallTime):
			q.core.BeginLatePass()
			pass = q.issue(&q.anyCalls, q.core.EndLatePass)
		}
		if object != nil {
			object.Release()
		}
	})
	return pass
}

// issue returns a new pass, in a turn. ended is called in a turn, too.
func (q *Sequence) issue(set *passSet, ended func()) *stop.Pass {
	if set.recalled == nil {
		set.recalled = make(chan struct{})
	}
	set.open.Add(1)
	return &stop.Pass{Recalled: set.recalled, End: sync.OnceFunc(func() {
		q.loop.Post(turns.Func(func() {
			set.open.Add(-1)
			ended()
		}))
	})}
}

func (c *passSet) recall() {
	if c.recalled != nil {
		close(c.recalled)
	}
	c.recalled = nil
}

// updateLatePasses allows late passes while accepted work waits for other vats and there is time. Otherwise it recalls them.
func (q *Sequence) updateLatePasses(now survey, hasTime bool) {
	q.loop.Run(func() {
		if now.progress != q.progress || q.progressAt.IsZero() {
			q.progress, q.progressAt = now.progress, time.Now()
		}
		q.allowsLate = hasTime && now.AwaitsPeers
		if !q.allowsLate {
			q.anyCalls.recall()
		}
	})
}
