package peers

import (
	"context"
	"sync/atomic"

	"capnproto.org/go/capnp/v3"
	"github.com/asynkron/protoactor-go/actor"

	"github.com/vatwork/vatwork/internal/actorsystem"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// A conn is one connection of a peer. The transport.Actor reads frames, and passes them to Frame. After each read, it calls Pause, which
// brings the messages to the loop. As a task, a conn writes the queued messages.
type conn struct {
	peer   *peer
	hello  transport.Hello
	codec  *wire.Codec
	actor  *transport.Actor
	pid    *actor.PID
	out    *sender
	load   atomic.Int32 // see load
	isFull atomic.Bool  // the queue has reached Limits.QueueBytes: see AwaitRoom

	// These belong to the loop:
	joined  []byte  // small frames that go into the queue together; nil after peer.send
	urgency urgency // the highest of theirs

	// These belong to the goroutine that reads:
	reader  *turns.Reader // handles the messages of a read, and runs short methods
	arrival *arrival      // the messages since the last Pause, or nil
	free    chan *arrival // handled arrivals, for reuse
}

// maxArrivals is how many batches of messages may wait for turns. Beyond that the goroutine that reads
// waits.
const maxArrivals = 4

// newConn starts the actor of a connection. The session may be ended in the same turn.
func (p *peer) newConn(t transport.Conn) (*conn, error) {
	c := &conn{peer: p, hello: t.Peer(), codec: p.codec(), free: make(chan *arrival, maxArrivals)}
	for range maxArrivals {
		c.free <- &arrival{conn: c}
	}
	c.reader = p.all.loop.NewReader(c.readOn)
	producer := transport.NewActor(t, c, t.Limits())
	c.actor = producer().(*transport.Actor)
	c.actor.SetShare(p.session.Share())
	c.out = newSender(c.actor.Flush, func() bool { return c.load.Load() == busy })
	props := actor.PropsFromProducer(producer, actorsystem.Inline())
	var err error
	c.pid, err = p.all.spawn(p.actor.pid, "transport", props)
	return c, err
}

// codec returns the codec for the connection that p has, or had.
func (p *peer) codec() *wire.Codec {
	cfg := &p.all.cfg
	return &wire.Codec{
		Self: p.all.self, Sign: cfg.Network.Sign, Capabilities: p.all.limits.Capabilities,
		LevelOne: !p.hello.Features.Has(transport.FeatureHandoff),
	}
}

// queue adds a frame for the next Do to write, between turns. transport.Actor.QueueOwned describes owner.
func (c *conn) queue(frame []byte, owner transport.Owner, u urgency) {
	c.queueJoined()
	c.peer.all.tapOut(&c.hello, frame)
	c.queueBytes(frame, owner, u)
}

const (
	maxJoined  = 1 << 10 // bytes of a payload whose frame shares its memory with others
	smallFrame = 256     // is enough for most frames without their payload
)

// join is like queue, for the first message of out, which is small. The frames of small messages share one piece of memory, and one place
// in the queue.
func (c *conn) join(out []rpc.Message) (frame []byte, err error) {
	m := &out[0]
	if cap(c.joined)-len(c.joined) < m.Payload.Size+smallFrame {
		c.queueJoined()
		c.joined = c.actor.Buffer(joinedSize(out))
	}
	start := len(c.joined)
	if c.joined, err = c.codec.Append(c.joined, m); err != nil {
		return nil, err
	}
	c.urgency = max(c.urgency, urgencyOf(m))
	c.peer.all.tapOut(&c.hello, c.joined[start:])
	return c.joined[start:], nil
}

// joinedSize returns the memory for the small messages at the beginning of out. What stays unused would count in no limit.
func joinedSize(out []rpc.Message) (size int) {
	for i := 0; i < len(out) && out[i].Payload.Size <= maxJoined && size < maxWaiting; i++ {
		size += out[i].Payload.Size + smallFrame
	}
	return min(size, maxWaiting)
}

// queueJoined adds the frames of join to the queue.
func (c *conn) queueJoined() {
	if len(c.joined) > 0 {
		c.queueBytes(c.joined, nil, c.urgency)
	}
	c.joined, c.urgency = nil, nothing
}

func (c *conn) queueBytes(frames []byte, owner transport.Owner, u urgency) {
	queued := c.actor.QueueOwned(frames, owner)
	if queued >= c.peer.all.limits.QueueBytes {
		c.isFull.Store(true)
	}
	if queued >= maxWaiting || !c.actor.IsStream() {
		u = urgent
	}
	c.out.queued(u)
}

// AwaitRoom waits while Limits.QueueBytes or more are queued for the peer of s. It returns the cause of
// ctx if that ends first. Local callers call it before they make a call that s will send. It must not be
// called in a turn.
func (ps *Peers) AwaitRoom(ctx context.Context, s *session.Session) error {
	c := connOf(s)
	if c == nil || !c.isFull.Load() {
		return nil
	}
	if !c.actor.AwaitRoom(ctx, ps.limits.QueueBytes) {
		ps.loop.Do(turns.Func(func() { ps.cfg.Core.Exceed("QueueBytes") }))
		return context.Cause(ctx)
	}
	c.isFull.Store(false)
	return nil
}

// Do implements turns.Task.
func (c *conn) Do() { c.out.send() }

// close closes the connection after the queue is written.
func (c *conn) close() { c.peer.all.cfg.System.Root.Send(c.pid, &transport.Abort{}) }

// Frame implements transport.Upcall.
func (c *conn) Frame(frame *capnp.Message) {
	if c.arrival == nil {
		c.arrival = <-c.free
	}
	a := c.arrival
	a.held += c.actor.TakePassed()
	if a.err != nil {
		return
	}
	c.peer.all.tapIn(&c.hello, frame)
	a.messages = append(a.messages, rpc.Message{})
	last := len(a.messages) - 1
	if a.err = c.codec.Decode(frame, &a.messages[last]); a.err != nil {
		a.messages = a.messages[:last]
	}
}

// Pause implements transport.BatchUpcall.
func (c *conn) Pause() (isReading bool) {
	a := c.arrival
	if a == nil {
		return true
	}
	c.arrival = nil
	c.out.beginRead()
	if !c.reader.Do(a) {
		return false
	}
	c.out.endRead()
	return true
}

// readOn takes over reading from a goroutine that is blocked in Pause.
func (c *conn) readOn(next *turns.Reader) {
	c.reader = next
	c.out.endRead()
	c.actor.ReadOn()
}

// Closed implements transport.Upcall.
func (c *conn) Closed(err error) {
	if c.arrival != nil {
		c.peer.all.loop.Do(c.arrival)
	}
	c.peer.do(func() {
		if c.peer.conn == c {
			c.peer.lost(err)
		}
	})
}

// An arrival is the event for the messages of one read.
type arrival struct {
	conn     *conn
	messages []rpc.Message
	held     int   // bytes that count in the share of the peer
	err      error // an *rpc.Fault after the messages
}

// Handle implements turns.Event.
func (a *arrival) Handle() {
	defer a.recycle()
	p := a.conn.peer
	p.session.Share().Add(-a.held) // the session counts the parameters from here on
	a.held = 0
	for i := 0; i < len(a.messages) && p.conn == a.conn; i++ { // A message may end the use of its connection.
		p.receive(&a.messages[i])
	}
	if p.conn == a.conn {
		if a.err != nil {
			p.abort(a.err.(*rpc.Fault))
		}
		p.noteUse()
		a.conn.count()
	}
	p.all.afterTurn()
}

// Fail implements turns.Failer.
func (a *arrival) Fail(err error) { a.conn.peer.session.Abort(err) }

func (a *arrival) recycle() {
	clear(a.messages)
	a.messages, a.err = a.messages[:0], nil
	a.conn.free <- a
}
