package framer

import (
	"context"
	"net"
	"sync"
	"time"

	"capnproto.org/go/capnp/v3"
	"github.com/asynkron/protoactor-go/actor"

	"github.com/vatwork/vatwork/internal/base/budget"
	"github.com/vatwork/vatwork/internal/base/syncutil/pool"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/transport/internal/frames"
)

// An Upcall receives the messages that an Actor reads. The reading goroutine calls both methods,
// one at a time. They must not wait for a frame to be written.
type Upcall interface {
	// Frame gets each message, in the order of arrival. Messages may still arrive after Abort,
	// Close, or the stop of the actor.
	Frame(msg *capnp.Message)

	// Closed is called exactly once, after the last Frame, if the actor has started. err is never
	// nil. It is io.EOF if the peer ended the connection cleanly, *FrameError if it sent bytes that
	// are not a frame, *SlowPeerError if it does not read, and net.ErrClosed if this side closed
	// first. Any other error has broken the connection, as does a panic while reading or writing.
	//
	// The connection may still be open for writing, so that the session can answer a *FrameError
	// with an Abort. The session has to stop the actor, or send Close, when it has finished.
	Closed(err error)
}

// Send asks the actor to write a frame, which is one encoded message in stream framing. The actor
// takes ownership of Frame. [Actor.Queue] and [Actor.Flush] do the same without a message.
type Send struct {
	Frame []byte
}

// Abort asks the actor to write all queued frames, and then Frame, unless it is nil. The actor then
// closes the connection when the peer has, or after Limits.CloseGrace. It drops later frames.
type Abort struct {
	Frame []byte
}

// Close asks the actor to close the connection at once, and to drop the queued frames.
type Close struct{}

// Actor is the transport actor: it owns a session's connection, and moves frames between the two. Each session
// supervises one, which vat.Vat.Tree lists as "transport". Its messages are [*Send], [*Abort] and [*Close]. None of them
// blocks the mailbox.
//
// While the actor is open, one goroutine reads (read.go) and another writes (outbox.go). Neither waits for the other,
// so reading continues even if the peer does not read. On Stopping the connection is closed, and both goroutines exit.
// An Abort's frame is still written, for at most CloseGrace. Only a vat's graceful stop can prolong that.
type Actor struct {
	conn   transport.Conn
	up     Upcall
	grace  time.Duration  // Limits.CloseGrace
	stream *frames.Stream // nil if conn is in memory, or wrapped by the program
	outbox outbox

	getsHeartbeats bool // set before reading begins

	goroutines sync.WaitGroup // the two that read and write
	done       chan struct{}  // see Done

	mu         sync.Mutex // guards what follows. The outbox has its own, and never calls the actor
	state      actorState
	directions int         // how many of reading and writing have not ended
	deadline   *time.Timer // closes the connection if the peer does not; nil until the actor waits for that
	heartbeat  *time.Timer // sends or checks heartbeats; nil if the connection has none
	cause      error       // why the actor has closed the connection, if it has
}

// actorState is the state of an Actor. A restart does not open it again, because there is no second
// connection.
//
//	idle      Started: open. Stopping: closed
//	open      Abort: aborting. Close, Stopping, a slow peer, or both directions have ended: closed
//	aborting  takes no more frames. The peer has closed, CloseGrace is over, or Close: closed
//	closed    final
type actorState uint8

const (
	actorIdle actorState = iota
	actorOpen
	actorAborting
	actorClosed
)

// NewActor returns the producer of the transport actor of one session. The actor takes ownership of
// conn when it starts. The producer returns the same *Actor each time, so a session can call it
// before it spawns the actor, to use its methods. The actor uses only MaxQueuedBytes and CloseGrace
// of limits.
func NewActor(conn transport.Conn, up Upcall, limits transport.Limits) actor.Producer {
	if limits.MaxQueuedBytes <= 0 {
		limits.MaxQueuedBytes = transport.DefaultLimits().MaxQueuedBytes
	}
	if limits.CloseGrace <= 0 {
		limits.CloseGrace = transport.DefaultLimits().CloseGrace
	}
	a := &Actor{conn: conn, up: up, grace: limits.CloseGrace, stream: streamOf(conn), done: make(chan struct{}), directions: 2}
	a.outbox.init(conn, a.stream, limits.MaxQueuedBytes)
	return func() actor.Actor { return a }
}

// streamOf returns the stream that c reads from, or nil.
func streamOf(c transport.Conn) *frames.Stream {
	if carrier, ok := c.(frames.Carrier); ok {
		return carrier.Stream()
	}
	return nil
}

// SetShare charges the peer's incoming frames and send queue to its share of the memory budget. Only large frames and
// queues count.
//
// If a frame exceeds the share, it is truncated; see inframe.IsCut. If the queue does, the connection closes with a
// *SlowPeerError. Call SetShare before the actor starts.
func (a *Actor) SetShare(share *budget.Share) {
	a.outbox.share = share
	if a.stream != nil {
		a.stream.In.SetShare(share)
		if a.stream.Group != nil {
			share.Join(a.stream.Group)
		}
	}
}

// Receive implements actor.Actor, for the mailbox host.Inline.
func (a *Actor) Receive(ctx actor.Context) {
	switch msg := ctx.Message().(type) {
	case *actor.Started:
		a.start()
	case *Send:
		a.Queue(msg.Frame)
		a.outbox.wakeWriter()
	case *Abort:
		a.Abort(msg.Frame)
	case *Close:
		a.close(net.ErrClosed)
	case *actor.Stopping, *actor.Restarting:
		a.stop()
	}
}

// Queued returns the number and total size of unwritten frames. Any goroutine may call it.
func (a *Actor) Queued() (frames, bytes int) { return a.outbox.size() }

// Buffer returns an empty slice for a frame, with a capacity of size or more.
func (a *Actor) Buffer(size int) []byte { return pool.Bytes(size)[:0] }

// Queue adds a frame for Flush to write, and returns the number of queued bytes. The actor takes ownership of frame. If
// writing has stopped, it drops the frame and returns 0.
func (a *Actor) Queue(frame []byte) (bytes int) { return a.QueueOwned(frame, nil) }

// CanJoin reports whether Queue accepts several frames in one slice, which then count as one.
func (a *Actor) CanJoin() bool { return a.outbox.direct != nil }

// An Owner owns the memory of frames. Written is called once per frame, when the frame is no longer in use. It must not
// block or call the Actor. If the connection closes first, Written may never be called.
type Owner interface{ Written() }

// QueueOwned is Queue for a frame that belongs to owner, unless owner is nil.
func (a *Actor) QueueOwned(frame []byte, owner Owner) (bytes int) {
	bytes, err := a.outbox.add(frame, owner)
	if err != nil {
		a.close(err)
	}
	return bytes
}

// Flush writes the queued frames. It never waits for the peer: anything that would block is left to the writing
// goroutine.
func (a *Actor) Flush() { a.outbox.flush() }

// AwaitRoom provides backpressure: it blocks while at least limit bytes are queued, and returns false if ctx is done
// first. Call it before producing more frames, but not in a session's turn, which must not block.
func (a *Actor) AwaitRoom(ctx context.Context, limit int) bool { return a.outbox.awaitRoom(ctx, limit) }

// Done returns a channel that is closed when the connection is closed, Upcall.Closed has returned,
// and no goroutine is left.
func (a *Actor) Done() <-chan struct{} { return a.done }

func (a *Actor) start() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.state != actorIdle {
		return // The actor was restarted.
	}
	a.state = actorOpen
	a.startHeartbeatsLocked()
	a.goroutines.Add(1)
	go func() {
		pool.ClearLabels() // The connection outlives the call that caused it, and its reader runs methods.
		a.ReadOn()
	}()
	a.goroutines.Go(func() { a.directionEnded(a.outbox.run()) })
}

// Abort does the same as the message [Abort]. Any goroutine may call it.
func (a *Actor) Abort(frame []byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.state >= actorAborting {
		return
	}
	a.state = actorAborting
	if frame != nil {
		_, _ = a.outbox.add(frame, nil) // An Abort may exceed the limits.
	}
	a.outbox.end()
	a.closeInGraceLocked(func() {
		a.linger()
		a.close(net.ErrClosed)
	})
}

func (a *Actor) stop() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.state != actorAborting {
		a.closeLocked(net.ErrClosed)
	}
}

func (a *Actor) close(cause error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.closeLocked(cause)
}

// directionEnded records that nothing more is read or written. When both have ended, it closes the connection. If writing has failed
// with failure, the connection stays open for CloseGrace, because the peer may have sent an Abort that says why.
func (a *Actor) directionEnded(failure error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if isPanic(failure) { // The peer has nothing to explain.
		a.closeLocked(failure)
	} else if failure != nil {
		a.closeInGraceLocked(func() { a.close(failure) })
	}
	if a.directions--; a.directions == 0 {
		a.closeLocked(net.ErrClosed)
	}
}

// closeInGraceLocked calls closeConn after CloseGrace, so that the peer can close it first.
// If we closed it while bytes of the peer are unread, TCP would drop what is still on its way to
// the peer. The caller must hold a.mu.
func (a *Actor) closeInGraceLocked(closeConn func()) {
	if a.deadline == nil && a.state != actorClosed {
		a.deadline = time.AfterFunc(a.grace, closeConn)
	}
}

// closeLocked closes the connection, and drops the queued frames. A goroutine of its own calls Close,
// which may take seconds with TLS. The caller must hold a.mu.
func (a *Actor) closeLocked(cause error) {
	if a.state == actorClosed {
		return
	}
	a.state, a.cause = actorClosed, cause
	a.outbox.close()
	if a.deadline != nil {
		a.deadline.Stop()
	}
	if a.heartbeat != nil {
		a.heartbeat.Stop()
	}
	go func() {
		a.conn.Close()
		a.goroutines.Wait()
		close(a.done)
	}()
}
