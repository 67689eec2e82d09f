package web

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/vatwork/vatwork/internal/capability"
	"github.com/vatwork/vatwork/internal/mailbox"
	"github.com/vatwork/vatwork/vat/ref"
)

const (
	callbackMessages = 128       // one-way messages that an object of a page hasn't answered; beyond: they wait in its mailbox
	callbackBytes    = 256 << 10 // bytes in that mailbox, unless the object has a streaming method; beyond: the sender waits
)

// A window limits the unanswered one-way messages of a callback. A page starts a handler for each message at once, so this bounds the
// calls that those handlers make, the page's lag, and the goroutines that a frozen page takes here.
//
// The mailbox holds more messages than the window. So a method can send a burst and return, even if the handlers wait for its object.
type window struct {
	unanswered chan struct{} // has an element for each such message
	begun      atomic.Int64  // counts the one-way messages and stream items that have left the queue
	last       atomic.Int64  // the number in that count of the last message that a stop sends; 0 before
	awaited    atomic.Int32  // messages whose receipt a stop has to confirm: they were sent, and neither answered nor canceled
}

// MailboxLimit tells package ref the size of the mailbox. It has few bytes, because the page may be frozen. Streams need the default
// to fill their link.
func (x *callback) MailboxLimit() mailbox.Amount {
	if x.hasStreams {
		return mailbox.Default
	}
	return mailbox.Amount{Count: mailbox.DefaultCalls, Bytes: callbackBytes}
}

// A message is an encoded one-way message for a page.
type message struct {
	method    *method
	property  string // see callback.property
	arguments *document
	number    int64 // in window.begun
}

// tell is the rest of run for a one-way message. If a stop, of this node or the sender's, gives up on the page's answer, the message
// counts as delivered.
func (x *callback) tell(ctx context.Context, in *ref.Incoming, m message) error {
	leave, err := x.enterWindow(ctx, m.number)
	if err != nil {
		return err
	}
	s := x.s
	answer, isSent := x.ask(m.property, m.arguments)
	if m.method.isStreaming {
		x.pieces = append(x.pieces, answer)
	}
	outcome := make(chan error, 1)
	s.await(answer.result, func() { // A canceled message keeps its place until then, because the page still runs it.
		defer s.drop(answer)
		v, err := answer.valueAt(nil)
		if err == nil {
			x.backlog.NoteAnswer(s.ctx.Done())
			s.discard(v, false, 0)
		}
		if leave != nil {
			leave()
		}
		outcome <- err
	})
	x.awaited.Add(1)
	if isSent && leave == nil {
		return nil // The stop's ping confirms it.
	}
	defer x.awaited.Add(-1)

	in.Go() // The next call is sent after this one.
	select {
	case err := <-outcome:
		if err == nil || isSent && err == errLost && m.number <= x.last.Load() {
			return nil
		}
		return explainMissing(err, strings.Trim(m.property, `"`), m.method)
	case <-ctx.Done():
	}
	if cause := context.Cause(ctx); cause != capability.ErrPageStalled || !isSent {
		return cause
	}
	written := make(chan struct{}) // The message stays in the mailbox until then, which bounds the outbox.
	s.outbox.afterWrite(func() { close(written) })
	<-written
	leave()
	return nil
}

// enterWindow waits until the one-way message with a number may be sent, and returns the idempotent function that frees its place.
// That is nil if it has none: a stop sends its backlog regardless, unless the mailbox is too large for the outbox.
func (x *callback) enterWindow(ctx context.Context, number int64) (leave func(), _ error) {
	for flushing := x.s.flushing; ; flushing = nil {
		select {
		case x.unanswered <- struct{}{}:
			return sync.OnceFunc(func() { <-x.unanswered }), nil
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-flushing:
			if !x.hasStreams && number <= x.last.Load() {
				return nil, nil
			}
		}
	}
}
