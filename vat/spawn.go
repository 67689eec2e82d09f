package vat

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"capnproto.org/go/capnp/v3"
	"github.com/asynkron/protoactor-go/actor"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/actors/host"
	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/base/osutil/machine"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/gocapnp"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/shutdown"
	"github.com/vatwork/vatwork/vat/ref"
)

// A SpawnOption configures an actor that [SpawnActor] or a similar function spawns.
type SpawnOption func(*host.Config)

// Named names the actor. The tree, logs and errors call it object/<name>, and a child <parent>/<name>. No sibling may
// have that name.
func Named(name string) SpawnOption { return func(o *host.Config) { o.Name = name } }

// Supervised sets what happens when the actor or one of its children fails: which of them restart, how often, and how
// fast.
func Supervised(p actors.Policy) SpawnOption { return func(o *host.Config) { o.Policy = p } }

// Admitting bounds the object's mailbox. A full one still admits the runtime's own calls, such as reminders, and up to 16 durable
// messages. Senders of one-way messages can exceed the limit in a few cases: see [actors.Admission].
func Admitting(a actors.Admission) SpawnOption { return func(o *host.Config) { o.Admission = a } }

// KeepAlive keeps the actor running when nobody holds a reference to it. Use it for an actor that works on its own, for
// example with a timer. It still stops when it is told to, when its policy gives up, and with its parent or its vat.
func KeepAlive() SpawnOption { return func(o *host.Config) { o.KeepsAlive = true } }

// A Parent supervises actors: a *Vat, or an [Actor].
type Parent interface {
	// spawnIn returns the vat, and the scope of the parent's instance, or nil for the vat itself.
	spawnIn() (*Vat, *host.Scope)
}

func (v *Vat) spawnIn() (*Vat, *host.Scope) { return v, nil }

// SpawnActor starts a supervised actor, and returns the first reference to it. methods is generated, and construct
// makes an instance, now and after each restart:
//
//	clock, err := vat.SpawnActor[game.Clock](v, game.ClockMethods,
//		func(ctx context.Context, self vat.Actor) (game.ClockServer, error) {
//			c := new(clock)
//			_, err := self.Every(time.Second, c.tick)
//			return c, err
//		}, vat.KeepAlive())
//
// The constructor is where an actor starts its timers and spawns its children, with self as their parent. When the
// instance stops, so do they, and ctx is canceled. Calls wait until the constructor returns, so its own calls with ctx
// fail as a [Deadlock] if they go to an actor that waits for it: itself, a parent that is spawning it, or a sibling
// that restarts after it. If the first call of construct fails or panics, SpawnActor returns the error. Later, that is
// a failure like a panic in a method.
//
// Calls run one at a time, in the order in which they were made. [Go] lets the next one begin. If a caller's context is
// done, its call is dropped if still queued, or else the method's ctx is canceled. If more calls queue than
// actors.Admission allows, new ones fail as overloaded.
//
// If a method panics, its caller gets an exception with the panic message, the stack is logged, and the actor restarts
// as its actors.Policy says. References stay valid, and queued calls run on the new instance.
//
// An actor stops when it is told to ([Actor.Stop], [Stop]), when its policy gives up, when its parent's instance stops,
// or when its last reference in all vats is released or garbage collected, and its calls have finished. Actors with
// [KeepAlive], and children that a constructor has spawned, need no reference to stay alive. A method that
// returns the reference, and doesn't keep it, should use [Give].
//
// When an instance stops, its running methods' contexts are canceled. Once they have returned, its children stop,
// newest first, and then its Shutdown method runs, if it has one. Only then does the next instance start, or does
// [Watch] report the stop.
//
// Shutdown may take a context, and may return an error, which is logged and which Close reports. The context ends at the
// deadline of the vat's stop, or else after the policy's StopTimeout. If the actor's interface has a method shutdown, that is
// an ordinary method, which only callers call.
func SpawnActor[C ref.Kind, S any, M ref.MethodKind](parent Parent, methods func([]M, S) []M,
	construct func(ctx context.Context, self Actor) (S, error), opts ...SpawnOption) (x C, err error) {
	if construct == nil {
		return x, errors.New("vat: SpawnActor: construct is nil: give it a function that makes the server")
	}
	p := &producer[S, M]{methods: methods, construct: construct}
	r, err := p.spawn(parent, opts)
	if err != nil {
		return x, err
	}
	return engine.As[C](p.vat.k.Local.Engine, r), nil
}

// Spawn is like [SpawnActor], for a top-level actor whose constructor needs no handle and returns no error:
//
//	g, err := vat.Spawn[greeting.Greeter](v, greeting.GreeterMethods, func() greeting.GreeterServer { return &greeter{} })
//
// It differs in two ways. A panic in produce counts as one in a method, even the first time. And a panic does not
// cancel other methods that have called [Go]: they finish on the old instance, whose Shutdown waits for them.
func Spawn[C ref.Kind, S any, M ref.MethodKind](v *Vat, methods func([]M, S) []M, produce func() S, opts ...SpawnOption) (x C, err error) {
	switch {
	case v == nil:
		return x, errors.New("vat: Spawn: the vat is nil")
	case produce == nil:
		return x, errors.New("vat: Spawn: produce is nil: give it a function that makes the server")
	}
	r, err := (&producer[S, M]{methods: methods, produce: produce}).spawn(v, opts)
	if err != nil {
		return x, err
	}
	return engine.As[C](v.k.Local.Engine, r), nil
}

// A producer makes the instances of one actor, with either construct or produce.
type producer[S any, M ref.MethodKind] struct {
	*owner    // outlives the actor, so it must not keep the producer in memory
	methods   func([]M, S) []M
	construct func(context.Context, Actor) (S, error)
	produce   func() S
}

// spawn starts the actor, and returns the first reference to it.
func (p *producer[S, M]) spawn(parent Parent, opts []SpawnOption) (*engine.Ref, error) {
	if p.methods == nil {
		return nil, errors.New("vat: Spawn: methods is nil: give it the generated function, such as GreeterMethods")
	}
	cfg := &host.Config{Produce: p.instance} // stays on the stack, unlike one that options have seen
	if len(opts) > 0 {
		var err error
		if cfg, err = configure(cfg.Produce, opts); err != nil {
			return nil, err
		}
	}
	if p.owner == nil {
		p.owner = new(owner)
	}
	cfg.CancelsOnFailure = p.construct != nil
	if err := p.register(parent, cfg); err != nil {
		return nil, err
	}
	r := engine.FirstRef(p.host)
	if cfg.OnSpawn != nil {
		cfg.OnSpawn(p.host)
	}
	if p.construct == nil {
		if p.keepsAlive {
			engine.Pin(p.host)
		}
		defer engine.Constructed(p.host)
		p.host.Begin()
		return r, nil
	}
	return r, p.start(parent, r)
}

// instance implements host.Config.Produce.
func (p *producer[S, M]) instance() (all []ref.Method, shutdown func()) {
	var s S
	if p.construct == nil {
		s = p.produce()
	} else {
		var err error
		scope := p.host.Scope()
		if s, err = p.construct(scope, Actor{scope}); err == nil && any(s) == nil {
			err = errors.New("the constructor returned nil, and no error")
		}
		if err != nil {
			scope.FailStart(err)
			return nil, nil
		}
	}
	all = gocapnp.MethodsOf(p.vat.k.Local, s, p.methods(nil, s))
	if f, h := host.ShutdownOf(s, all), p.host; f != nil {
		shutdown = machine.Hook(p.vat.log, s, func() { h.CallShutdown(f) })
	}
	p.vat.k.Local.Meter.Expect(all)
	return all, shutdown
}

// configure applies the options to the settings of an actor.
func configure(produce func() ([]ref.Method, func()), opts []SpawnOption) (*host.Config, error) {
	cfg := &host.Config{Produce: produce}
	if hasNil(opts) {
		return nil, errors.New("vat: Spawn: an option is nil")
	}
	for _, opt := range opts {
		opt(cfg)
	}
	if strings.ContainsAny(cfg.Name, "/ ") || len(cfg.Name) > transport.MaxNameBytes {
		return nil, fmt.Errorf("vat: object name %q: want at most %d bytes, no space, no slash", cfg.Name, transport.MaxNameBytes)
	}
	return cfg, nil
}

// An owner connects an actor with its vat.
type owner struct {
	vat    *Vat
	host   *host.Host
	target atomic.Pointer[engine.Ref] // of a private actor's calls; nil before the first one

	poolSize int32 // 0 unless the actor is a pool

	isNamed, isPermanent, isPrivate, keepsAlive, isWork bool
}

// AttachQueue gives the actor its mailbox, before it joins the tree.
func (o *owner) AttachQueue(h *host.Host) {
	if o.host = h; o.poolSize > 0 {
		engine.AttachPool(o.vat.k.Local.Engine, h, int(o.poolSize))
	} else {
		engine.AttachActor(o.vat.k.Local.Engine, h)
	}
}

// register adds the actor to the supervision tree.
func (o *owner) register(parent Parent, cfg *host.Config) (err error) {
	var scope *host.Scope
	if parent != nil {
		o.vat, scope = parent.spawnIn()
	}
	v := o.vat
	if v == nil {
		return errors.New("vat: Spawn: the parent is nil: give it a vat, or the handle of an actor")
	}
	if !o.isPrivate {
		intercept(cfg, v.onMethod)
	}
	cfg.Owner, o.isNamed, o.isPermanent, o.keepsAlive = o, cfg.Name != "", cfg.IsPermanent, cfg.KeepsAlive
	if o.isWork = cfg.IsWork; o.isWork {
		v.k.Stop.CountWork(1) // first, because the actor may stop at once
	}
	for name := cfg.Name; ; {
		if !o.isNamed {
			name = strconv.FormatUint(v.unnamed.Add(1), 10)
		}
		if scope == nil {
			cfg.Name = "object/" + name
			_, err = v.k.Supervisor.Spawn(v.k.Root, *cfg)
		} else {
			cfg.Name = name
			_, err = scope.Spawn(*cfg)
		}
		switch {
		case err == nil:
			return nil
		case o.isNamed || !errors.Is(err, actor.ErrNameExists): // Otherwise another actor is named with that number.
			o.endWork()
			return spawnError(scope, cfg.Name, err)
		}
	}
}

// spawnError describes why an actor could not join the tree. parent is nil for a top-level actor.
func spawnError(parent *host.Scope, name string, err error) error {
	if parent != nil {
		name = parent.Host().Name() + "/" + name
	}
	if errors.Is(err, rpc.ErrClosed) {
		err = rpc.ErrClosed
	}
	return errcode.Errorf("%s cannot be spawned: %w", errcode.Name("vat: "+name), err) // The name alone may be any word.
}

// start runs the constructor for the first time. If that fails, it releases r.
func (o *owner) start(parent Parent, r *engine.Ref) error {
	if _, scope := parent.spawnIn(); o.keepsAlive || scope != nil && scope.IsStarting() {
		engine.Pin(o.host)
	}
	defer engine.Constructed(o.host)
	if err := o.host.Start(); err != nil {
		r.Release()
		return errcode.Errorf("vat: %s cannot be spawned: %w", errcode.Name(o.host.Name()), err)
	}
	return nil
}

// Panicked implements host.Owner.
func (o *owner) Panicked(m capnp.Method, reason any) {
	o.vat.observers.panicked.Store(capnp.Method{InterfaceID: m.InterfaceID, MethodID: m.MethodID}, m)
	o.vat.observers.reportPanic(PanicEvent{Object: o.host.Name(), Method: m, Reason: reason, At: time.Now()})
}

// Stopped implements host.Owner.
func (o *owner) Stopped(err error) {
	o.endWork()
	if err != nil && err != shutdown.ErrClosing && o.vat.ctx.Err() == nil { // not worth reporting if the vat ends, too
		o.vat.observers.reportPanic(PanicEvent{Object: o.host.Name(), Reason: err, HasEnded: true, At: time.Now()})
		o.vat.k.Local.Repeats.Error("object stopped", "object", o.host.Name(), "err", err)
	}
}

// GaveUp remembers why the actor leaves the tree. Package actors calls it.
func (o *owner) GaveUp(why string) { o.vat.k.GivenUp.Add(o.host.Name(), why) }

// Escalated implements host.Owner: the failure of the object ends the vat.
func (o *owner) Escalated(err error) {
	o.vat.log.Error("object failed, and the vat with it", "err", err)
	o.vat.mu.Lock()
	if o.vat.failure == nil {
		o.vat.failure = err
	}
	o.vat.mu.Unlock()
	go o.vat.k.Abort()
}
