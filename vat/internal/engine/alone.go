package engine

import (
	"context"
	"crypto/rand"
	"log/slog"
	"time"

	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// NewAlone returns an engine for objects that a program calls without a vat, as in a test. It has no sessions, keeps no goroutine,
// and need not be closed.
func NewAlone() *Engine {
	core := session.New(session.Config{Streams: new(FailedStreams), NewNonce: func() (n rpc.Nonce) {
		_, _ = rand.Read(n[:]) // never fails: it ends the process first
		return n
	}})
	e := New(Config{Core: core, Connections: noConnections{}, Logger: slog.Default()})
	e.Runners.End()
	e.Loop.Close()
	return e
}

type noConnections struct{}

func (noConnections) Connect(*session.Session) turns.Task                 { return nil }
func (noConnections) Send(*session.Session) turns.Task                    { return nil }
func (noConnections) Close(*session.Session) turns.Task                   { return nil }
func (noConnections) AwaitRoom(context.Context, *session.Session) error   { return nil }
func (noConnections) PeerOf(*session.Session) (id rpc.VatID, name string) { return "", "" }

// InBubble reports whether the goroutine belongs to a test of package synctest, whose clock begins with the year 2000. Nothing outside of
// such a test may use its channels.
func InBubble() bool { return time.Now().Year() < 2010 }

// IsInBubble reports whether the vat was made in such a test.
func (e *Engine) IsInBubble() bool { return e.inBubble }

// Drop handles x at some later time. The garbage collector calls it from outside any synctest bubble. If the vat lives in a bubble, x
// waits for the next turn.
func (e *Engine) Drop(x turns.Event) {
	if !e.inBubble {
		e.Loop.Post(x)
		return
	}
	e.dropping.Lock()
	defer e.dropping.Unlock()
	e.dropped = append(e.dropped, x)
	e.hasDropped.Store(true)
}

// handleDropped handles the events of Drop, in a turn.
func (e *Engine) handleDropped() {
	e.dropping.Lock()
	all := e.dropped
	e.dropped = nil
	e.hasDropped.Store(false)
	e.dropping.Unlock()
	for _, x := range all {
		x.Handle()
	}
}
