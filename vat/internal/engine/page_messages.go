package engine

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/internal/capability"
	"github.com/vatwork/vatwork/internal/mailbox"
	"github.com/vatwork/vatwork/vat/internal/batch"
	"github.com/vatwork/vatwork/vat/internal/flow"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// A one-way message to a web page lasts until the page answers it, because its sender has to learn of a failure. That takes a round
// trip, or forever if the page is frozen. So the message gives up what it holds in three steps:
//
//  1. When its method has put it into the page's outbox, it releases its goroutine and its parameters.
//  2. When it has been written to the connection, it returns its bytes to the mailbox. A sender that has its own credit learns
//     of that from flow.AskWritten.
//  3. When it is answered or canceled, it returns its place in the mailbox's count.
//
// The mailbox's limit in bytes thus bounds the outbox, and its count bounds the small entries that remain.

// A pageStage says how far a pageMessage has come. Running.mu guards it.
type pageStage = uint8

const (
	notSent       pageStage = iota
	sentInTurn              // The method has called EndLater, and is still running.
	endedInTurn             // Its outcome has arrived meanwhile, and is in Incoming.err.
	inOutbox                // after step 1
	writtenToPage           // after step 2
	endedAtPage             // Whoever has set this ends the message.
)

// pageState is what the engine keeps for a capability.PageObject.
type pageState struct {
	capability.PageObject
	answeredAt atomic.Int64 // by Engine.Uptime
	excused    atomic.Int32 // messages that excuseMessages has ended since then
}

func (o *object) pageState() *pageState { return o.runner.(*Server).page }

// A pageMessage is a call on an object of a page.
type pageMessage struct{ *Incoming }

// move changes the stage if it is one of from.
func (m pageMessage) move(to pageStage, from ...pageStage) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, stage := range from {
		if m.atPage == stage {
			m.atPage = to
			return true
		}
	}
	return false
}

func (p pageBacklog) EndLater(ctx context.Context) (end func(error)) {
	m := pageMessage{IncomingOf(ctx)}
	if m.Incoming == nil || m.binding == nil || m.binding.object != p.o || !m.move(sentInTurn, notSent) {
		return nil
	}
	return m.finish
}

// outlast takes step 1 if the method, which has returned err, has called EndLater. Otherwise the caller must end the call.
// isNext is as for Incoming.run.
func (m pageMessage) outlast(err error) (isNext, outlasts bool) {
	if m.move(endedAtPage, notSent) || err != nil && m.move(endedAtPage, sentInTurn, endedInTurn) { // An interceptor may fail later.
		return false, false
	}
	b, kept := m.binding, flow.BytesPerRef*len(m.params.Refs)
	isNext = !m.wentOn.Swap(true)
	b.box.Detach(&m.entry)
	m.releaseParams()
	if !m.move(inOutbox, sentInTurn) {
		m.endWithOutcome(m.err)
	} else if m.Err() != nil {
		m.canceled()
	}
	b.pageState().AfterWrite(func() {
		if m.move(writtenToPage, inOutbox) {
			b.box.Shrink(&m.entry, kept)
		}
	})
	return isNext, true
}

func (m pageMessage) releaseParams() {
	if m.args != nil {
		m.args.Release()
		m.args = nil
	} else if d := m.direct(); d != nil && d.message != nil {
		f := d.message.use.frame
		f.view.Release()
		f.segment = nil
	}
	if m.call.From != nil && m.call.Size > batch.MaxMessageBytes { // This turn precedes the one that answers the call.
		m.e.Loop.Post(turns.Func(m.call.UncountParams))
	}
}

// finish takes step 3, unless the message has ended.
func (m pageMessage) finish(err error) {
	m.mu.Lock()
	if m.atPage == sentInTurn {
		m.atPage, m.err = endedInTurn, err
	}
	m.mu.Unlock()
	if m.move(endedAtPage, inOutbox, writtenToPage) {
		m.endWithOutcome(err)
	}
}

// canceled takes step 3 for a message whose context has ended. It may be called between turns.
func (m pageMessage) canceled() {
	if m.move(endedAtPage, inOutbox, writtenToPage) {
		go m.endWithOutcome(context.Cause(m))
	}
}

func (m pageMessage) endWithOutcome(err error) {
	if answer, _ := m.leave(err); answer != nil {
		m.e.Loop.Post(answer)
	}
}

// ExcuseStalledPages ends the written messages of a stopping peer as delivered, if their page has stalled. Otherwise that stop
// would wait for them until its deadline. It runs between turns.
func ExcuseStalledPages(stopping *session.Session) {
	isDone := map[*binding]bool{}
	for _, r := range stopping.OpenAnswers() {
		if m := placeOf(r).at; m != nil && m.binding != nil && m.binding.isPage && !isDone[m.binding] {
			isDone[m.binding] = true
			m.binding.excuseMessages(stopping)
		}
	}
}

// excuseMessages is ExcuseStalledPages for one object. The page's connection still expects the answers, so their number is bounded.
func (b *binding) excuseMessages(of *session.Session) {
	page, now := b.pageState(), time.Now()
	if b.e.Uptime()-time.Duration(page.answeredAt.Load()) < PagePatience {
		return
	}
	for _, work := range b.box.Running() {
		m := pageMessage{callOf(work)}
		if m.Incoming == nil || m.call.From != of || (Active{m.Incoming, b}).Age(now) < PagePatience {
			continue
		}
		if page.excused.Load() < mailbox.DefaultCalls && m.move(endedAtPage, writtenToPage) {
			page.excused.Add(1)
			go m.endWithOutcome(nil)
		}
	}
}

// A writtenCall is a call of flow.AskWritten.
type writtenCall struct{ *session.Call }

// answer answers c for the object b, between turns.
func (c writtenCall) answer(b *binding) turns.Task {
	graph.ReleaseAll(c.Caps)
	c.Caps = nil
	if !b.isPage {
		c.Results.Return(nil, 0, nil)
		return nil
	}
	written := capability.WrittenResults{IsWritten: true, IsUncounted: c.Caller == nil || c.Caller.Originator == nil}
	reply := &turns.Attempt{GiveUp: c.Results.Fail, Try: func() {
		content, results, err := wire.NewContent(capability.WrittenResultsSize)
		if err != nil {
			c.Results.Fail(err)
			return
		}
		written.Write(results)
		c.Results.Return(content, content.Size(), nil)
	}}
	page := b.pageState()
	return turns.Func(func() { // The chore waits behind the messages that haven't reached the outbox.
		b.Do(func() { page.AfterWrite(func() { b.e.Loop.Post(reply) }) })
	})
}
