package peers

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// A sessionActor is the actor of a session, below the vat's actor. Its children are the connections
// of the session, and an actor for each question, answer, import, export and embargo.
//
// An entry lends its state to the turns of the vat, so calls go through no mailbox. If one of the
// actors fails or is stopped, only its own session ends.
type sessionActor struct {
	peer    *peer
	pid     *actor.PID
	entries *actor.Props
	isEnded atomic.Bool // the session has ended, so its actors may stop
}

// spawn makes the actor of p.
func (p *peer) spawn() (err error) {
	a := &sessionActor{peer: p}
	a.entries = actor.PropsFromProducer(func() actor.Actor { return &entryActor{session: a} }, actors.Inline())
	props := actor.PropsFromProducer(func() actor.Actor { return a }, actors.Inline(),
		actor.WithSupervisor(actors.StopOnFailure(a.lost)))
	a.pid, err = p.all.spawn(p.all.cfg.Parent, "session/"+p.id.Short(), props)
	p.actor = a
	p.session.SetKeeper(a)
	return err
}

// spawn spawns an actor below parent. It adds a number to a name that is taken: peers can have the same
// short name, and an earlier actor may still be stopping.
func (ps *Peers) spawn(parent *actor.PID, name string, props *actor.Props) (*actor.PID, error) {
	pid, err := actors.SpawnBelow(ps.cfg.System, parent, name, props)
	for n := 2; errors.Is(err, actor.ErrNameExists); n++ {
		pid, err = actors.SpawnBelow(ps.cfg.System, parent, fmt.Sprintf("%s-%d", name, n), props)
	}
	return pid, err
}

// Actors returns the names of the actors of s and of its connection, and how many bytes wait to be
// written. It must be called in a turn. A session that has begun in the same turn has no actor yet. A
// session that is not open has no connection.
func Actors(s *session.Session) (name, connection string, queued int) {
	p := peerOf(s)
	if p == nil {
		return "", "", 0
	}
	name = strings.TrimPrefix(p.actor.pid.Id, p.all.cfg.Parent.Id+"/")
	if p.conn != nil {
		connection = strings.TrimPrefix(p.conn.pid.Id, p.actor.pid.Id+"/")
		_, queued = p.conn.actor.Queued()
	}
	return name, connection, queued
}

// Receive implements actor.Actor.
func (a *sessionActor) Receive(ctx actor.Context) {
	if _, ok := ctx.Message().(*actor.Stopping); ok {
		a.lost(ctx.Self(), errStopped)
		a.isEnded.Store(true)
	}
	actors.Parent(ctx)
}

var errStopped = errors.New("it was stopped")

// lost ends the session, because one of its actors has failed. It may be called on any goroutine.
func (a *sessionActor) lost(who *actor.PID, reason any) {
	ps := a.peer.all
	if a.isEnded.Load() || reason == errStopped && ps.ctx.Err() != nil { // The vat closes, and stops all actors.
		return
	}
	ps.cfg.Logger.Error("actor failed, and its session with it", "actor", who.Id, "err", reason)
	ps.loop.Post(turns.Func(func() { a.peer.session.Abort(rpc.Disconnect("actor %s has failed: %v", who.Id, reason)) }))
}

// Do implements turns.Task: the session has ended, and its actors stop.
func (a *sessionActor) Do() { a.peer.all.cfg.System.Root.Stop(a.pid) }

// Spawn implements session.Keeper.
func (a *sessionActor) Spawn(kind string, id uint32) {
	name := entryName(kind, id)
	if _, err := actors.SpawnBelow(a.peer.all.cfg.System, a.pid, name, a.entries); err != nil {
		a.lost(a.below(name), err)
	}
}

// Stop implements session.Keeper.
func (a *sessionActor) Stop(kind string, id uint32) {
	a.peer.all.cfg.System.Root.Send(a.below(entryName(kind, id)), removed{})
}

func entryName(kind string, id uint32) string { return kind + "/" + strconv.FormatUint(uint64(id), 10) }

// below returns the PID of a child.
func (a *sessionActor) below(name string) *actor.PID {
	return actor.NewPID(a.pid.Address, a.pid.Id+"/"+name)
}

// An entryActor is the actor of an entry in a table of a session.
type entryActor struct {
	session   *sessionActor
	isRemoved bool
}

// removed tells an entryActor that its session does not need it any more.
type removed struct{}

// Receive implements actor.Actor.
func (e *entryActor) Receive(ctx actor.Context) {
	switch ctx.Message().(type) {
	case removed:
		e.isRemoved = true
		ctx.Stop(ctx.Self())
	case *actor.Stopped:
		if !e.isRemoved {
			e.session.lost(ctx.Self(), errStopped)
		}
	}
}
