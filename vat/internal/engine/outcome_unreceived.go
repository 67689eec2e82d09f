package engine

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"runtime"
	"slices"
	"sync"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/base/stop"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/streams"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// An unreceived is a failure that the program hasn't asked for: that of a call whose references are unused, of Start's function,
// or of a stream item. It becomes a dead letter when nobody can ask any more, or when the vat stops. For the first two, that is
// when their method has returned nil, or when the garbage collector finds them unreachable.
type unreceived struct {
	// Engine.unreceived guards these:
	method       *capnp.Method
	err          error
	unwatch      func() bool // stops waiting for the method; may be nil
	isOver       bool        // received or reported
	isDeadLetter bool

	e      *Engine
	isItem bool
}

// unreceivedSet has the pending failures of a vat.
type unreceivedSet struct {
	mu      sync.Mutex
	pending map[*unreceived]struct{}
	lost    int   // dead letters since the vat began to stop
	example error // one of them
}

// add makes u pending, unless it is over. sender may be nil. The program can ask for the error as long as it refers to holder.
func (u *unreceived) add[T any](method *capnp.Method, err error, sender *Incoming, holder *T) {
	if u.begin(method, err, sender) {
		runtime.AddCleanup(holder, (*unreceived).collected, u)
	}
}

// begin is add without a holder. It reports whether u is pending.
func (u *unreceived) begin(method *capnp.Method, err error, sender *Incoming) bool {
	e, all := u.e, &u.e.unreceived
	isCutOff := e.Closed().Err() != nil || u.isDuringStop() && errors.Is(err, rpc.ErrClosed) && !errors.Is(err, errcode.Code(rpc.NotRun))
	all.mu.Lock()
	defer all.mu.Unlock()
	if u.isOver || isCutOff && !u.isItem { // The stop has ended a subscription, or reports the work that it has cut off.
		return false
	}
	if all.pending == nil {
		all.pending = map[*unreceived]struct{}{}
	}
	u.method, u.err, all.pending[u] = method, err, struct{}{}
	if sender != nil {
		u.unwatch = context.AfterFunc(sender, func() {
			if hasFailed := sender.hasFailed(); hasFailed || !u.isItem { // After a failure, the method's caller knows.
				u.end(!hasFailed)
			}
		})
	}
	return true
}

// A lostItem is the streams.Loss of a stream item. It doesn't refer to the item's reference, which would never be collected.
type lostItem struct {
	unreceived
	sender     *Incoming // until Begin; may be nil
	isCanceled bool
}

// newLostItem returns the record for a stream item that has failed with err, or nil if the caller of its method knows.
func (c *Call) newLostItem(err error) streams.Loss {
	x := &lostItem{unreceived: unreceived{e: c.e, method: c.method, err: err, isItem: true}}
	if c.ctx.Err() == nil || context.Cause(c.ctx) == ErrReturned {
		return x
	}
	x.isCanceled, x.sender = true, c.sentWith.sender()
	if m, isOwn := c.ctx.(*Incoming); isOwn {
		x.sender = m
	}
	if x.sender != nil && x.sender.Err() != nil && x.sender.hasFailed() {
		return nil
	}
	return x
}

func (x *lostItem) Begin() {
	x.begin(x.method, x.err, x.sender)
	x.sender = nil
}

func (x *lostItem) End(isDeadLetter bool) { x.end(isDeadLetter) }
func (x *lostItem) IsCanceled() bool      { return x.isCanceled }

func (x *lostItem) IsExcused() bool {
	x.e.unreceived.mu.Lock()
	defer x.e.unreceived.mu.Unlock()
	return x.isOver && !x.isDeadLetter
}

func (u *unreceived) isDuringStop() bool { return u.e.Core.Drain.Phase() != stop.Serving }

// collected is called by the garbage collector, outside of the synctest bubble that the vat may run in.
func (u *unreceived) collected() {
	u.e.Drop(turns.Func(func() { u.e.After(turns.Func(func() { u.end(true) })) }))
}

// end removes u, which may be nil. It is idempotent.
func (u *unreceived) end(isDeadLetter bool) {
	if u == nil {
		return
	}
	all := &u.e.unreceived
	all.mu.Lock()
	_, isPending := all.pending[u]
	delete(all.pending, u)
	if u.isOver = true; u.unwatch != nil {
		u.unwatch()
	}
	isDeadLetter = isDeadLetter && isPending
	u.isDeadLetter = u.isDeadLetter || isDeadLetter
	// A stop doesn't answer for the calls that the program has canceled. Items were accepted with a nil error, so it does for those.
	if isDeadLetter && u.isDuringStop() && (u.isItem || !errors.Is(u.err, context.Canceled)) {
		all.lost, all.example = all.lost+1, u.err
	}
	all.mu.Unlock()
	if isDeadLetter {
		u.e.deadLetter(u.method, u.err)
	}
}

// ReportUnreceived turns the failures that nobody has received into dead letters. Its error counts those of the vat's stop.
func (e *Engine) ReportUnreceived() error {
	all := &e.unreceived
	all.mu.Lock()
	pending := slices.Collect(maps.Keys(all.pending))
	all.mu.Unlock()
	for _, u := range pending {
		u.end(true)
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.lost == 0 {
		return nil
	}
	return errcode.Errorf("%w: %d calls or streams have failed, and nobody has received their errors, such as: %v", rpc.ErrClosed, all.lost, all.example)
}

// noteUse records that the program has called, resolved or passed on r, which may be null. It reports whether r is from Call.Ref,
// and hasn't been used before.
func (r *Ref) noteUse() (isFirst bool) {
	if r == nil || r.state.Load()&isUnused == 0 {
		return false
	}
	r.state.And(^isUnused)
	if s := r.step.Load(); s != nil {
		s.unreceived.end(false)
	}
	return true
}

func (p pipelined) isUsed() bool { return p.ref.state.Load()&isUnused == 0 }

// noteUses is called before c is sent, and before hooks and interceptors can replace its context.
func (c *Call) noteUses() {
	c.followsCall = c.to.noteUse() || c.to.isPending() || c.followsCall
	for _, r := range c.params.Refs {
		c.followsCall = r.noteUse() || r.isPending() || c.followsCall
	}
	_, isOwn := c.ctx.(*Incoming) // Items always outlast their method's own context.
	if c.ctx != nil && (c.mode == unawaited || c.mode == started || c.isItem() && c.options.Streams == nil && !isOwn) {
		c.sentWith = sendContextOf(c.ctx)
	}
}

// newUnreceived returns a record for the failure of c, or nil if there is none that only its references or a later Wait can tell.
func (c *Call) newUnreceived() *unreceived {
	if c.err == nil || c.callback != nil || isOwn(rpc.Method{Interface: c.method.InterfaceID, Ordinal: c.method.MethodID}) {
		return nil
	}
	e := cmp.Or(c.e, c.to.Engine())
	if e == nil && c.ctx != nil {
		e = vatOf(c.ctx)
	}
	if e == nil {
		return nil
	}
	return &unreceived{e: e}
}

// noteUnreceived is called when c has failed, after endStep, and not in a turn.
func (c *Call) noteUnreceived() {
	if len(c.pipelined) == 0 {
		return
	}
	s := c.pipelined[0].ref.step.Load()
	if s == nil || s.unreceived == nil || slices.ContainsFunc(c.pipelined, pipelined.isUsed) {
		return
	}
	s.unreceived.add(c.method, c.failure(), c.sentWith.sender(), s)
}

// sender returns the method that was running when o was used, or nil. o may be nil.
func (o *sendContext) sender() *Incoming {
	if o == nil || o.isLate {
		return nil
	}
	return o.method
}
