package vat

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/internal/lifecycle/stop"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// A stopSequence implements stop.Sequence. The vat's loop guards the fields that aren't atomic.
//
// It issues two classes of passes. Those for any calls are recalled in step 2 of the stop, and those for calls with a drain
// token at the end of step 3. In between, a late pass for any calls goes to a vat whose callbacks have lost their token.
type stopSequence struct {
	vat          *Vat
	participants map[*stop.Participant]struct{}
	hasBegun     bool
	classes      [2]passClass

	isOver    atomic.Bool // A Shutdown has come to its last step.
	isAborted atomic.Bool // The vat was closed before that.

	allowsLate bool      // Step 3 has time left for late passes.
	progress   uint64    // see engine.Survey
	progressAt time.Time // when it last changed
}

// The classes of passes.
const (
	anyCalls = iota
	tokenCalls
)

type passClass struct {
	open       int
	recalled   chan struct{} // of the passes since the last recall; nil if there are none
	isRecalled bool
}

// init returns the context of Vat.Context, through which other packages find q.
func (q *stopSequence) init(v *Vat) context.Context {
	q.vat, q.participants = v, map[*stop.Participant]struct{}{}
	return context.WithValue(v.local.Stopping(), stop.SequenceKey{}, q)
}

// Join implements stop.Sequence.
func (q *stopSequence) Join(p stop.Participant) (leave func(), ok bool) {
	loop := q.vat.local.Loop
	loop.Run(func() {
		if ok = !q.hasBegun; ok {
			q.participants[&p] = struct{}{}
		}
	})
	return func() { loop.Run(func() { delete(q.participants, &p) }) }, ok
}

// begin returns the participants, once.
func (q *stopSequence) begin() (all []stop.Participant) {
	q.vat.local.Loop.Run(func() {
		for _, p := range slices.Collect(maps.Keys(q.participants)) {
			all = append(all, *p)
		}
		clear(q.participants)
		q.hasBegun = true
	})
	return all
}

// HasToken implements stop.Sequence.
func (q *stopSequence) HasToken(ctx context.Context) bool { return q.vat.local.HasToken(ctx) }

// ExcuseCaller implements stop.Sequence.
func (q *stopSequence) ExcuseCaller() { q.vat.local.ExcuseCaller(q.vat.supervisor) }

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
		case a.HasToken && !q.classes[tokenCalls].isRecalled:
			pass = q.issue(&q.classes[tokenCalls], func() {})
		case a.HasToken:
		case !q.classes[anyCalls].isRecalled,
			q.allowsLate && q.vat.core.MayIssueLatePass(rpc.VatID(a.Peer), object, time.Since(q.progressAt) >= stallTime):
			q.vat.core.BeginLatePass()
			pass = q.issue(&q.classes[anyCalls], q.vat.core.EndLatePass)
		}
		if object != nil {
			object.Release()
		}
	})
	return pass
}

// issue returns a new pass, in a turn. ended is called in a turn, too.
func (q *stopSequence) issue(class *passClass, ended func()) *stop.Pass {
	if class.recalled == nil {
		class.recalled = make(chan struct{})
	}
	class.open++
	return &stop.Pass{Recalled: class.recalled, End: sync.OnceFunc(func() {
		q.vat.local.Loop.Post(turns.Func(func() {
			class.open--
			ended()
		}))
	})}
}

// recall recalls the passes of a class, and ends their ordinary issue.
func (q *stopSequence) recall(class int) { q.vat.local.Loop.Run(q.classes[class].recall) }

func (c *passClass) recall() {
	if c.recalled != nil {
		close(c.recalled)
	}
	c.recalled, c.isRecalled = nil, true
}

// hasRecalled reports whether step 2 has begun to move references away.
func (q *stopSequence) hasRecalled() (has bool) {
	q.vat.local.Loop.Run(func() { has = q.classes[anyCalls].isRecalled })
	return has
}

// passes returns how many passes of a class have not ended.
func (q *stopSequence) passes(class int) (n int) {
	q.vat.local.Loop.Run(func() { n = q.classes[class].open })
	return n
}

// updateLatePasses allows late passes while accepted work waits for other vats and there is time. Otherwise it recalls them.
func (q *stopSequence) updateLatePasses(now engine.Survey, hasTime bool) {
	q.vat.local.Loop.Run(func() {
		if now.Progress != q.progress || q.progressAt.IsZero() {
			q.progress, q.progressAt = now.Progress, time.Now()
		}
		q.allowsLate = hasTime && now.AwaitsPeers
		if !q.allowsLate {
			q.classes[anyCalls].recall()
		}
	})
}
