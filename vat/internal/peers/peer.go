package peers

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/transport/vatnet"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// A peer is the vat at the other end of a session. It belongs to the loop.
type peer struct {
	all     *Peers
	session *session.Session
	actor   *sessionActor
	id      rpc.VatID
	role    peerRole
	ended   chan struct{} // closed with the session
	spare   []rpc.Message // memory for Session.Take

	state   connState
	conn    *conn           // nil in the state connDialing, and once the session has ended
	hello   transport.Hello // of the latest connection
	unread  unread
	redials int // how often this vat has dialed again since the peer sent anything but an idle Abort

	received uint64      // how many messages the peer has sent
	idle     *time.Timer // runs while neither side uses the session; nil otherwise
	probe    *probe      // nil while nobody suspects the peer
}

// A connState says which side has dialed the connection of a session, and whether the peer agrees to use that connection.
//
//	connDialing   This vat dials. It succeeds: connDialed. The peer connects first: connAccepted
//	connDialed    The peer has sent nothing, and may close the connection, because it has dialed, too. It does: connDialing. It
//	              connects: connAccepted. It sends a message: connAnswered
//	connAnswered  The peer uses the connection that this vat has dialed.
//	connAccepted  The peer has dialed.
//
// From each state, an idle Abort leads back to connDialing if this vat has sent messages meanwhile.
type connState uint8

const (
	connDialing connState = iota
	connDialed
	connAnswered
	connAccepted
)

// peerRole says how long the connection to a peer of level 1 lasts, and who has made it.
//
//	rolePeer    all others
//	roleClient  ServeTwoParty has accepted it. It counts in Peers.twoParty. When it is closed: rolePeer
//	roleServer  passed to AttachTwoParty. It ends when neither side uses it
type peerRole uint8

const (
	rolePeer peerRole = iota
	roleClient
	roleServer
)

// isConnecting reports whether p has no connection yet.
func (p *peer) isConnecting() bool { return p.conn == nil && p.session.Err() == nil }

func (x *Peers) newPeer(s *session.Session) *peer {
	p := &peer{all: x, session: s, id: s.Peer(), ended: make(chan struct{})}
	s.Owner = p
	x.live[p.id] = p
	p.unread.begin()
	if err := p.spawn(); err != nil {
		s.End(rpc.Disconnect("no actor: %v", err))
	}
	return p
}

// open gives p a connection, which may replace another one. state is connDialed or connAccepted.
func (p *peer) open(c transport.Conn, state connState) {
	hello := c.Peer()
	if p.conn != nil {
		p.leave()
	}
	features := featuresOf(hello.Features)
	if p.hello.ID != "" && featuresOf(p.hello.Features) != features {
		c.Close()
		p.session.End(rpc.Disconnect("%s has come back with other features", p.name()))
		return
	}
	p.hello, p.state = hello, state
	conn, err := p.newConn(c)
	if err != nil {
		c.Close()
		p.session.End(rpc.Disconnect("no transport: %v", err))
		return
	}
	p.conn = conn
	p.all.open.Store(p.session, conn)
	for _, frame := range p.unread.frames {
		conn.queue(bytes.Clone(frame), nil, urgent)
	}
	conn.actor.Flush()
	p.locate(c)
	p.session.Open(features)
	p.noteUse()
}

// do runs f in a turn, and does not wait for it. If it panics, the session ends.
func (p *peer) do(f func()) { p.all.loop.Do(&turns.Attempt{Try: f, GiveUp: p.session.Abort}) }

// featuresOf converts features for the core. rpc.capnp lets peers of level 1 make tail calls to their
// caller. The core makes such calls to peers of level 3 only.
func featuresOf(f transport.Features) session.Features {
	if !f.Has(transport.FeatureHandoff) {
		f |= transport.FeatureResultsToYourself
	}
	return session.Features(f)
}

// name returns the name of the peer for errors.
func (p *peer) name() string { return p.all.nameOf(p.id, p.hello.Name) }

// send encodes the messages of the session, between turns. The task that it returns writes them.
func (p *peer) send() turns.Task {
	out := p.session.Take(p.spare)
	p.spare = out
	for i := range out {
		if err := p.encode(out[i:]); err != nil {
			p.all.cfg.Logger.Error("message cannot be sent", "peer", p.id, "err", err)
			p.session.End(err)
			break
		}
	}
	p.noteUse()
	if p.conn == nil {
		return nil
	}
	p.conn.queueJoined()
	p.conn.count()
	return p.conn
}

// isTrusted reports whether the peer gets the whole text of errors: members of the cluster do, and callers without an identity, such as vatnode.
func (p *peer) isTrusted() bool {
	members, isCluster := p.all.cfg.Directory.(namer)
	id := transport.VatID(p.id)
	return !isCluster || id.IsTwoParty() || members.NameOf(id) != ""
}

// encode queues the first message of out for the connection, and keeps it if the peer may never read it there.
func (p *peer) encode(out []rpc.Message) error {
	m := &out[0]
	if m.Exception != nil {
		if public := m.Exception.ForStranger(); public != m.Exception && !p.isTrusted() {
			m.Exception = public
		}
	}
	c := p.conn
	if c == nil {
		frame, err := p.codec().Append(nil, m)
		p.unread.keep(frame, 0)
		return err
	}
	if m.Payload.Size <= maxJoined && c.actor.CanJoin() {
		frame, err := c.join(out)
		if err == nil {
			p.keepUnread(frame)
		}
		return err
	}
	frame, owner, err := c.codec.Frame(m, c.actor.Buffer)
	if err == nil {
		p.keepUnread(frame)
		c.queue(frame, owner, urgencyOf(m))
	}
	return err
}

// keepUnread keeps a copy of frame while the peer may never read it.
func (p *peer) keepUnread(frame []byte) {
	limit := p.all.limits.QueueBytes
	if p.state == connDialed {
		limit = 0 // The peer may not read them there.
	}
	if p.unread.isComplete {
		p.unread.keep(bytes.Clone(frame), limit)
	}
}

// receive handles a message, in a turn.
func (p *peer) receive(m *rpc.Message) {
	if m.Kind == rpc.Abort && m.Exception.Type == rpc.Disconnected && m.Exception.Reason == vatnet.AbortIdle {
		p.endedIdle()
		return
	}
	if m.Kind == rpc.Abort && p.received == 0 && transport.IsRefusal(m.Exception.Reason, transport.VatID(p.all.self)) {
		p.refused(m.Exception)
		return
	}
	if p.state == connDialed {
		p.state = connAnswered
	}
	p.received++
	p.redials, p.unread = 0, unread{}
	if f := p.session.Receive(m); f != nil {
		p.all.cfg.Logger.Error("turn failed", "peer", p.id, "panic", f.Panic, "stack", string(f.Stack))
	}
}

// refused handles the Abort of a peer that refuses this vat. Handoffs avoid the peer for a while, because a refusal may take seconds.
func (p *peer) refused(why *rpc.Exception) {
	lost := rpc.Disconnect("%s refuses this vat: %s", p.name(), why.Reason)
	p.all.remember(p.id, lost)
	p.session.Refused(lost)
}

// lost handles the end of the connection, in a turn.
func (p *peer) lost(err error) {
	x := p.all
	if errors.Is(err, io.EOF) && p.state == connDialed && x.self > p.id && p.redials < maxRedials {
		p.redials++
		p.reconnect(redialAfter << p.redials)
		return
	}
	if bad, ok := errors.AsType[*transport.FrameError](err); ok {
		p.abort(&rpc.Fault{Reason: bad.Error(), Limit: bad.Limit})
		return
	}
	if slow, ok := errors.AsType[*transport.SlowPeerError](err); ok && slow.IsUnfair {
		x.cfg.Core.Exceed("PeerBytes")
	} else if ok {
		x.cfg.Core.Exceed("MaxQueuedBytes")
	}
	p.session.End(rpc.LostConnection("connection to "+p.name()+" lost", err))
}

// abort ends the session, because the peer broke the protocol.
func (p *peer) abort(f *rpc.Fault) {
	p.all.cfg.Core.Exceed(f.Limit)
	p.session.Abort(f)
}

// Bounds for dialing again after a peer with a lower id has closed the connection: see accepted. The
// pause doubles each time.
const (
	maxRedials  = 6 // 3 s in all: longer than it takes the peer to find that an old session is dead
	redialAfter = 25 * time.Millisecond
)

// reconnect dials the peer again. open then sends the frames in unread once more.
func (p *peer) reconnect(after time.Duration) {
	p.state = connDialing
	p.leave()
	if after == 0 {
		p.dial()
		return
	}
	time.AfterFunc(after, func() { p.do(p.dial) })
}

// end handles the end of the session, between turns.
func (p *peer) end() {
	x := p.all
	err := p.session.Err()
	if _, isFault := errors.AsType[*rpc.Fault](err); isFault {
		x.cfg.Logger.Warn("session aborted: the peer broke the protocol", "peer", p.id, "err", err)
	} else {
		x.cfg.Logger.Debug("session ended", "peer", p.id, "err", err)
	}
	p.actor.isEnded.Store(true)
	close(p.ended)
	if x.live[p.id] == p {
		delete(x.live, p.id)
	}
	p.stopIdle()
	x.crowded.Delete(p.session)
	if p.conn != nil {
		p.leave()
	} else {
		p.uncountTwoParty()
	}
}

// leave closes the connection when the queued frames are written, and the peer has closed it, too.
func (p *peer) leave() {
	c, x, isReplaced := p.conn, p.all, p.session.Err() == nil
	p.conn = nil
	x.open.CompareAndDelete(p.session, c)
	x.leaving[p.id] = c
	c.close()
	x.goroutines.Go(func() {
		<-c.actor.Done()
		if isReplaced { // Otherwise the actor stops with the session's actor.
			x.cfg.System.Root.Stop(c.pid)
		}
		x.loop.Do(turns.Func(func() {
			if x.leaving[p.id] == c {
				delete(x.leaving, p.id)
			}
			p.uncountTwoParty()
		}))
	})
}

// unread has the frames that the peer may not have read. It collects them from the beginning of the
// session, or from the moment the session becomes idle, until the next message of the peer.
type unread struct {
	isComplete bool // frames has all of them
	frames     [][]byte
	bytes      int
}

func (u *unread) begin() { *u = unread{isComplete: true} }

// keep adds frame, and takes ownership of it. Beyond limit bytes, it drops all frames. 0 means no limit.
func (u *unread) keep(frame []byte, limit int) {
	u.frames = append(u.frames, frame)
	if u.bytes += len(frame); limit > 0 && u.bytes > limit {
		*u = unread{}
	}
}

var errShutdown = rpc.Closing("the vat is shutting down")

// closing returns the exception that ends sessions when the vat closes.
func (x *Peers) closing() *rpc.Exception {
	return rpc.Closing(fmt.Sprintf("the vat %s is closing", x.NameOf(x.self)))
}
