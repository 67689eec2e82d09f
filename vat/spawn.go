package vat

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/server"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/gocapnp"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/ref"
)

// A SpawnOption is a setting of an object that [Spawn] makes.
type SpawnOption func(*actors.HostConfig)

// Named names the object. The tree, logs and errors call it object/<name>. No other object of the
// vat may have that name.
func Named(name string) SpawnOption { return func(o *actors.HostConfig) { o.Name = name } }

// Supervised sets what happens when a method panics: how often the object may restart, and how
// fast.
func Supervised(p actors.Policy) SpawnOption { return func(o *actors.HostConfig) { o.Policy = p } }

// Admitting limits the calls that wait for the object.
func Admitting(a actors.Admission) SpawnOption { return func(o *actors.HostConfig) { o.Admission = a } }

// Spawn makes an object that is an actor of v, and returns the first reference to it. When the last
// reference is released, in all vats, the object finishes its calls and ends.
//
// methods is generated, and produce makes an instance of the server:
//
//	g, err := vat.Spawn[greeting.Greeter](v, greeting.GreeterMethods, func() greeting.GreeterServer { return &greeter{} })
//
// Calls run one at a time, in the order in which they were made. [Go] lets the next one begin. A
// method must call Go before it waits for another call on its own object, or it waits for ever. The
// log of the vat says so after some seconds.
//
// If a method panics, its caller gets an exception with the text of the panic, and the log gets the
// stack. Then produce makes a new instance, on which waiting calls run. References stay valid. An
// object that panics more often than actors.Policy allows stops: all its calls fail, and Vat.Watch
// reports it. If the server has a method Shutdown, it is called once for each instance, after the
// last method has returned.
//
// If a caller's context ends, its call is dropped if it still waits. Otherwise the ctx of its
// method ends. If more calls wait than actors.Admission allows, new ones fail as overloaded.
func Spawn[C ref.Kind, S any](v *Vat, methods func([]server.Method, S) []server.Method, produce func() S, opts ...SpawnOption) (x C, err error) {
	switch {
	case v == nil:
		return x, errors.New("vat: Spawn: the vat is nil")
	case methods == nil:
		return x, errors.New("vat: Spawn: methods is nil: give it the generated function, such as GreeterMethods")
	case produce == nil:
		return x, errors.New("vat: Spawn: produce is nil: give it a function that makes the server")
	case hasNil(opts):
		return x, errors.New("vat: Spawn: an option is nil")
	}
	var cfg actors.HostConfig
	cfg.Produce = func() ([]server.Method, func()) {
		s := produce()
		var shutdown func()
		if d, ok := any(s).(server.Shutdowner); ok {
			shutdown = d.Shutdown
		}
		all := methods(nil, s)
		if !cfg.WithoutCall && !ref.IsOwn(all) {
			all = gocapnp.Methods(all, nil)
		}
		return all, shutdown
	}
	for _, opt := range opts {
		opt(&cfg)
	}
	h, err := v.spawn(cfg)
	if err != nil {
		return x, err
	}
	return engine.As[C](v.local.Engine, engine.NewActor(v.local.Engine, h)), nil
}

// spawn starts the actor of an object, as a child of the vat's actor, which supervises it.
func (v *Vat) spawn(cfg actors.HostConfig) (*actors.Host, error) {
	if strings.ContainsAny(cfg.Name, "/ ") || len(cfg.Name) > transport.MaxNameBytes {
		return nil, fmt.Errorf("vat: object name %q: want at most %d bytes, no space, no slash", cfg.Name, transport.MaxNameBytes)
	}
	if cfg.Name == "" {
		cfg.Name = strconv.FormatUint(v.unnamed.Add(1), 10)
	}
	intercept(&cfg, v.onMethod)
	o := &owner{vat: v}
	cfg.Name, cfg.Owner = "object/"+cfg.Name, o
	var err error
	if o.host, err = v.supervisor.Spawn(v.root, cfg); err != nil {
		if v.ctx.Err() != nil {
			err = rpc.ErrClosed
		}
		return nil, fmt.Errorf("vat: %s cannot be spawned: %w", cfg.Name, err)
	}
	if v.ctx.Err() != nil { // endObjects may not have seen the host.
		o.host.End(rpc.ErrClosed)
		return nil, rpc.ErrClosed
	}
	o.host.Begin()
	return o.host, nil
}

// endObjects ends all objects with err, and their actors.
func (v *Vat) endObjects(err error) {
	for _, h := range v.supervisor.Hosts() {
		h.End(err)
	}
	_ = v.system.Root.StopFuture(v.root).Wait()
}

// An owner tells the vat what happens to one of its objects.
type owner struct {
	vat  *Vat
	host *actors.Host
}

// Panicked implements host.Owner.
func (o *owner) Panicked(m capnp.Method, reason any) {
	o.vat.observers.panicked.Store(capnp.Method{InterfaceID: m.InterfaceID, MethodID: m.MethodID}, m)
	o.vat.observers.reportPanic(PanicEvent{Object: o.host.Name(), Method: m, Reason: reason, At: time.Now()})
}

// Stopped implements host.Owner.
func (o *owner) Stopped(err error) {
	if err != nil && o.vat.ctx.Err() == nil { // not worth reporting if the vat ends, too
		o.vat.observers.reportPanic(PanicEvent{Object: o.host.Name(), Reason: err, HasEnded: true, At: time.Now()})
		o.vat.log.Error("object stopped", "object", o.host.Name(), "err", err)
	}
}

// Escalated implements host.Owner: the failure of the object ends the vat.
func (o *owner) Escalated(err error) {
	o.vat.log.Error("object failed, and the vat with it", "err", err)
	o.vat.mu.Lock()
	if o.vat.failure == nil {
		o.vat.failure = err
	}
	o.vat.mu.Unlock()
	go o.vat.Close()
}

// An Actor is an object made by Spawn, as its own methods see it. It is not a reference: it does not
// keep the object alive.
type Actor struct{ host *actors.Host }

// ActorOf returns the object whose method got ctx. It panics if Spawn has not made that object.
func ActorOf(ctx context.Context) Actor {
	h, ok := engine.OwnOf(ctx).(*actors.Host)
	if !ok {
		panic("vat: ActorOf: the context is not that of a method of an object that Spawn has made")
	}
	return Actor{h}
}

// Do runs f as if it were a method of the object: after the calls that wait already, and while no
// method runs except those that have called Go. So a goroutine that a method has started can change the
// state of the object without a lock.
//
// Do does not wait for f. It reports false if the object has ended. If the object ends before f begins,
// f does not run. A panic in f counts as one in a method.
func (a Actor) Do(f func()) bool { return a.host.InTurn(f) }
