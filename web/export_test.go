package web

import (
	"context"

	"github.com/vatwork/vatwork/web/internal/libraryapi"
)

// newSession returns a session that shares no memory limit with others.
func newSession(ctx context.Context, limits Limits, main *export) *session {
	return newTotal(limits).newSession(ctx, limits, main)
}

// Charged returns the bytes that count for h's Limits.TotalBytes, and how many of them are unawaited results.
func Charged(h *Handler) (used, unawaited int64) {
	t := h.total
	return t.used.Load(), t.unawaited.Load()
}

// A PipeListener accepts connections within the program.
type PipeListener = pipeListener

// A Session lets tests pass messages to a session with a small budget, so that they reach its limits quickly.
type Session struct{ s *session }

// NewSession returns a session for x with the given bytes of memory, and as much initial credit.
func NewSession(ctx context.Context, x libraryapi.Archive, limits Limits, memory int64) (Session, error) {
	methods, err := interfaceFor(x, libraryapi.RegisterSchema)
	s := newSession(ctx, limits, newMain(x.Ref, methods))
	s.budget.maxMemory = memory
	s.budget.credit.Store(memory)
	return Session{s}, err
}

func (x Session) Handle(message []byte) error {
	defer x.s.message.Forget()
	return x.s.handle(message)
}

// Close ends the session, and returns what the page would have received.
func (x Session) Close() []byte {
	x.s.end(nil)
	x.s.close(errLost)
	text, _ := x.s.outbox.next(nil, nil)
	x.s.outbox.next(nil, nil) // frees the text
	return text
}

// Memory returns the bytes that the budget has reserved.
func (x Session) Memory() int64 { return x.s.budget.memory.Load() }

// Held returns the bytes in the session's account, except for callbacks that the collector has yet to release.
func (x Session) Held() int64 {
	x.s.mu.Lock()
	defer x.s.mu.Unlock()
	x.s.account.mu.Lock()
	defer x.s.account.mu.Unlock()
	return x.s.account.held - callbackSize*int64(len(x.s.callbacks))
}

// DivideTotal scales h's Limits.TotalBytes down, so that tests reach its default quickly.
func DivideTotal(h *Handler, by int64) { h.total.limit /= by }
