package web

import (
	"context"

	"github.com/vatwork/vatwork/web/internal/libraryapi"
)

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
	return text
}

// Memory returns the bytes that the budget has reserved.
func (x Session) Memory() int64 { return x.s.budget.memory.Load() }
