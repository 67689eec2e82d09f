package vat

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/internal/lifecycle/parts"
	"github.com/vatwork/vatwork/internal/lifecycle/stop"
	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// A stopSequence implements stop.Sequence. The vat's loop guards the fields that aren't atomic.
//
// It issues two sets of passes. Those for any calls are recalled in the phase Retiring, and those for calls with a drain
// token in Recalling. In between, a late pass for any calls goes to a vat whose callbacks have lost their token.
type stopSequence struct {
	vat                  *Vat
	participants         map[*stop.Participant]struct{}
	anyCalls, tokenCalls passSet
	lastPeers            []rpc.VatID // see serveOnly

	isAborted atomic.Bool               // The vat was closed before the phase Stopped.
	workEnds  atomic.Pointer[time.Time] // the deadline forWork of the first stop that has one

	allowsLate bool      // There is time left for late passes.
	progress   uint64    // see engine.Survey
	progressAt time.Time // when it last changed
}

type passSet struct {
	open     atomic.Int32
	recalled chan struct{} // of the passes since the last recall; nil if there are none
}

func (q *stopSequence) init(v *Vat) {
	q.vat, q.participants = v, map[*stop.Participant]struct{}{}
	parts.Of(v).Stop = q
}

// Join implements stop.Sequence.
func (q *stopSequence) Join(p stop.Participant) (leave func(), ok bool) {
	loop := q.vat.local.Loop
	loop.Run(func() {
		ok = q.Phase() == stop.Serving
		if ok {
			q.participants[&p] = struct{}{}
		}
	})
	return func() { loop.Run(func() { delete(q.participants, &p) }) }, ok
}

// Phase implements stop.Sequence.
func (q *stopSequence) Phase() stop.Phase { return q.vat.core.Drain.Phase() }

// begin begins the stop, and returns the participants. Later calls do nothing.
func (q *stopSequence) begin(deadline time.Time, isDeadlineSet bool, plan stop.Plan) (all []stop.Participant) {
	q.vat.local.Loop.Run(func() {
		q.vat.local.BeginDrain(deadline, isDeadlineSet, plan)
		for p := range q.participants {
			all = append(all, *p)
		}
		clear(q.participants)
	})
	return all
}

// advance begins a phase, and recalls the passes that end with it.
func (q *stopSequence) advance(to stop.Phase) {
	q.vat.local.Loop.Run(func() {
		q.vat.core.Drain.Advance(to)
		switch to {
		case stop.Retiring:
			q.anyCalls.recall()
		case stop.Recalling:
			q.tokenCalls.recall()
		}
	})
}

// serveOnly recalls the passes for calls with a token, and issues further ones only to peers. Nodes that stop together need
// them while their actors stop. Otherwise the Shutdown methods on each node would wait for the other node's shards.
func (q *stopSequence) serveOnly(peers []rpc.VatID) {
	q.vat.local.Loop.Run(func() {
		q.lastPeers = peers
		q.tokenCalls.recall()
	})
}

// Go implements stop.Sequence.
func (q *stopSequence) Go(f, done func()) { q.vat.local.GoExcusable(f, done) }

// HasToken implements stop.Sequence.
func (q *stopSequence) HasToken(ctx context.Context) bool { return q.vat.local.HasToken(ctx) }

// WithToken implements stop.Sequence.
func (q *stopSequence) WithToken(ctx context.Context) context.Context {
	token := &rpc.Token{Expires: time.Now().Add(tokenLife), IsIncidental: true}
	return callctx.WithOptions(ctx, func(o *callctx.Options) { o.Token = token })
}

// AdmitsDeliveries implements stop.Sequence.
func (q *stopSequence) AdmitsDeliveries() bool { return q.vat.local.AdmitsDeliveries() }

// HasTimeFor implements stop.Sequence.
func (q *stopSequence) HasTimeFor(d time.Duration) bool {
	end := q.workEnds.Load()
	return end == nil || d < time.Until(*end)
}

// ExcuseCaller implements stop.Sequence.
func (q *stopSequence) ExcuseCaller() { q.vat.local.ExcuseCaller(q.vat.supervisor) }

// BeginHandover implements stop.Sequence.
func (q *stopSequence) BeginHandover() (end func()) { return q.vat.local.BeginHandover() }

// Relay implements stop.Sequence.
func (q *stopSequence) Relay(relay any) stop.Relay { return (*relayDrain)(relay.(*Relay)) }

// stallTime is how long accepted work has to make no call before a busy object gets a late pass. Until then, calls on
// that object are more likely to be new work than callbacks.
const stallTime = time.Second

// Admit implements stop.Sequence.
func (q *stopSequence) Admit(a stop.Applicant) (pass *stop.Pass) {
	local := q.vat.local
	var object graph.Destination
	if a.Object.IsValid() {
		object = local.Find(a.Object)
	}
	local.Loop.Run(func() {
		switch {
		case a.HasToken && (q.Phase() < stop.Recalling || slices.Contains(q.lastPeers, rpc.VatID(a.Peer))):
			pass = q.issue(&q.tokenCalls, func() {})
		case a.HasToken:
		case q.Phase() < stop.Retiring,
			q.allowsLate && q.vat.core.MayIssueLatePass(rpc.VatID(a.Peer), object, time.Since(q.progressAt) >= stallTime):
			q.vat.core.BeginLatePass()
			pass = q.issue(&q.anyCalls, q.vat.core.EndLatePass)
		}
		if object != nil {
			object.Release()
		}
	})
	return pass
}

// issue returns a new pass, in a turn. ended is called in a turn, too.
func (q *stopSequence) issue(set *passSet, ended func()) *stop.Pass {
	if set.recalled == nil {
		set.recalled = make(chan struct{})
	}
	set.open.Add(1)
	return &stop.Pass{Recalled: set.recalled, End: sync.OnceFunc(func() {
		q.vat.local.Loop.Post(turns.Func(func() {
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
func (q *stopSequence) updateLatePasses(now engine.Survey, hasTime bool) {
	q.vat.local.Loop.Run(func() {
		if now.Progress != q.progress || q.progressAt.IsZero() {
			q.progress, q.progressAt = now.Progress, time.Now()
		}
		q.allowsLate = hasTime && now.AwaitsPeers
		if !q.allowsLate {
			q.anyCalls.recall()
		}
	})
}
