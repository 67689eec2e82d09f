package propsactor

import (
	"errors"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/asynkron/protoactor-go/actor"
)

var (
	errRouter = errors.New("the props are those of a router, which can't be supervised: " +
		"spawn an actor that spawns the router as its child, or use vat.SpawnPool")
	errSpawnFunc = errors.New("the spawn function of the props has made no child of its parent: " +
		"pass the props and the parent's context on to actor.DefaultSpawner")
	errVersion = errors.New("this version of protoactor-go is not supported: its Props or ActorProcess have an unknown layout")
)

// Spawn starts an actor as the child of the host at cfg.Parent. If another process has cfg.ID, it fails with actor.ErrNameExists.
func Spawn(cfg Config, props *actor.Props) (_ *Actor, _ *actor.PID, err error) {
	if !hasKnownLayout() {
		return nil, nil, errVersion
	}
	// cfg.Parent now caches the host's process, so the actor never reports to a later host with the same name.
	a := &Actor{cfg: cfg, host: HostAt(cfg.System, cfg.Parent), spawned: make(chan struct{})}
	defer close(a.spawned)
	if a.host == nil {
		return nil, nil, errors.New("it has been stopped")
	}
	a.host.Attach(a)

	registry, id := cfg.System.ProcessRegistry, cfg.Parent.Id+"/actor"
	if cfg.ID != nil {
		id = *cfg.ID
	} else if _, isTaken := registry.GetLocal(id); isTaken { // The actor of an earlier host has outlasted its StopTimeout.
		id += NextID(cfg.System)
	}
	pid, err := spawnUnlessRouter(id, a.track(props), cfg)
	if err != nil {
		return nil, nil, err
	}
	if a.top.Load() == nil {
		if pid != nil {
			cfg.System.Root.Stop(pid)
		}
		return nil, nil, errSpawnFunc
	}
	return a, pid, nil
}

// NextID returns a new suffix for an ID in system. It stands in for ProcessRegistry.NextId, which later versions call NextID.
func NextID(system *actor.ActorSystem) string {
	return "$" + strconv.FormatUint(atomic.AddUint64(&system.ProcessRegistry.SequenceID, 1), 36)
}

// spawnUnlessRouter calls the spawn function of props.
func spawnUnlessRouter(id string, props *actor.Props, cfg Config) (_ *actor.PID, err error) {
	// protoactor only gives spawn middleware the function that spawns any props below any parent.
	var spawn actor.SpawnFunc
	new(actor.Props).Configure(actor.WithSpawnMiddleware(func(next actor.SpawnFunc) actor.SpawnFunc {
		spawn = next
		return next
	}))
	parent := &parentContext{RootContext: cfg.System.Root, self: cfg.Parent, childID: id}
	defer func() {
		if parent.hasSeenRouter {
			_ = recover()
			cfg.System.ProcessRegistry.Remove(cfg.System.NewLocalPID(id))
			err = errRouter
		}
	}()
	return spawn(cfg.System, id, props, parent)
}

// A parentContext stands for the host while its child is spawned.
type parentContext struct {
	*actor.RootContext
	self          *actor.PID
	childID       string
	hasSeenRouter bool
}

// Self returns the host's PID. It also recognizes a router, which Props don't reveal: a router registers a process of its own
// under the child's ID before it spawns an actor. Self then aborts the spawn, so that no routee ever starts.
func (c *parentContext) Self() *actor.PID {
	process, isTaken := c.ActorSystem().ProcessRegistry.GetLocal(c.childID)
	switch process.(type) {
	case *Member, *actor.ActorProcess: // If that is another actor, the spawn fails with ErrNameExists.
	default:
		if isTaken {
			c.hasSeenRouter = true
			panic(errRouter)
		}
	}
	return c.self
}

// track returns a copy of props whose actors become members, as do their descendants. A pool passes it on to its routees.
func (a *Actor) track(props *actor.Props) *actor.Props {
	props = props.Clone()
	middleware, decorators := middlewareField.in(props), decoratorsField.in(props)
	*middleware = slices.Insert(*middleware, 0, a.observeReceive)
	*decorators = slices.Insert(*decorators, 0, a.wrapContext)
	return props.Configure(actor.WithOnInit(a.join), actor.WithReceiverMiddleware(a.wrapReceive), actor.WithSpawnMiddleware(a.wrapSpawn),
		actor.WithContextDecorator()) // The options rebuild the chains.
}

func (a *Actor) wrapSpawn(next actor.SpawnFunc) actor.SpawnFunc {
	return func(system *actor.ActorSystem, id string, props *actor.Props, parent actor.SpawnerContext) (*actor.PID, error) {
		pid, err := next(system, id, a.track(props), parent)
		if m := a.member(pid); m != nil {
			m.isOperable.Store(true)
		}
		return pid, err
	}
}

// join makes a new actor a member, before its first message.
func (a *Actor) join(c actor.Context) {
	parent := c.Parent()
	if parent == nil { // A spawn function has made it a root actor.
		return
	}
	if parent != a.cfg.Parent {
		a.register(parent, false) // A pool's own actor isn't made from the program's props, but receives its routees' failures.
	}
	if m := a.register(c.Self(), parent == a.cfg.Parent); m != nil {
		m.context = c
		if m.isTop {
			a.top.Store(m)
		}
	}
}

// register returns the member for pid. If there is none, it puts one in the place of the actor's process. That happens
// before the first message to pid, which makes the PID cache its process. It returns nil if pid is no protoactor actor.
func (a *Actor) register(pid *actor.PID, isTop bool) *Member {
	if m := a.member(pid); m != nil {
		return m
	}
	registry := a.cfg.System.ProcessRegistry
	found, _ := registry.GetLocal(pid.Id)
	process, ok := found.(*actor.ActorProcess)
	if !ok {
		return nil
	}
	m := &Member{actor: a, pid: pid, path: a.pathOf(pid), process: process, isTop: isTop, terminated: make(chan struct{})}
	m.mailbox.queue = *mailboxField.in(process)
	a.members.Store(pid, m)
	a.cfg.Members.byPath.Store(m.path, m)
	registry.LocalPIDs.GetBucket(pid.Id).Set(pid.Id, m)
	return m
}
