package activation

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"sync/atomic"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/server"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/machine"
	"github.com/vatwork/vatwork/saved/internal/exception"
	"github.com/vatwork/vatwork/saved/internal/lease"
	"github.com/vatwork/vatwork/saved/internal/lock"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// A Backend has what is on disk for an object.
type Backend interface {
	ReadRecipe(ctx context.Context) ([]byte, error)
	// WriteRecipe replaces the recipe. The caller holds Object.Updating.
	WriteRecipe(ctx context.Context, recipe []byte) error
	// Shutdown returns a context with the value of vat.WithShutdown: methods with vat.GoUntilShutdown end when the backend begins to stop.
	Shutdown() context.Context
}

// An Object is an actor that has a server only while it is called. Set the exported fields before Start.
type Object struct {
	Backend  Backend
	Kind     *Kind
	Lease    *lease.Lease
	Methods  []server.Method // They are only descriptions. Calls go to those of the server.
	Updating lock.Lock       // orders writes of the object's entries; locked after mu

	Client capnp.Client // set by Start
	host   *actors.Host // set by Start
	log    *slog.Logger // set by Start
	calls  atomic.Uint64

	mu          lock.Lock   // guards the fields below; held while a server is opened or shut down
	active      *Activation // nil while the object rests
	instance    *instance   // the latest
	running     int         // methods
	usedAt      uint64      // see LastUse
	isUsed      bool        // since the last call of Rest
	isForgotten bool        // the owner may host the object again, so this one must not open it
}

// Policy restarts an object after up to 1,000 panics in a minute, with pauses of up to a second. With the default of ten,
// a caller who can make a method panic could stop the object for everybody.
var Policy = actors.Policy{Restarts: 1000, MaxBackoff: time.Second}

// Start starts the actor of o.
func (o *Object) Start(v *vat.Vat, name string, mailbox actors.Admission) (err error) {
	o.mu, o.usedAt, o.log = lock.New(), uses.Add(1), v.Logger()
	virtual := func(c *actors.HostConfig) {
		c.WithoutCall, c.IsPermanent = ref.IsOwn(o.Methods), true
		c.OnSpawn = func(h *actors.Host) { o.host = h }
		c.Admission = mailbox
		_, c.Admission.IdempotencyKeys = o.Backend.(Deduplicator)
	}
	o.Client, err = vat.Spawn[capnp.Client](v, addMethods, o.newInstance, vat.Named(name), vat.Supervised(Policy), virtual)
	return err
}

// Forward is called in place of Start, for an object that has no server: its calls go to c.
func (o *Object) Forward(c capnp.Client) { o.mu, o.Client = lock.New(), c }

// An instance gets the calls until a method panics. Then the actor makes another one.
type instance struct {
	machine.Unheld
	*Object
}

func (o *Object) newInstance() *instance {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.closeLocked() // Its methods may still run.
	o.instance = &instance{Object: o}
	return o.instance
}

// Shutdown implements server.Shutdowner. The actor calls it when a method has panicked, or when it ends.
func (x *instance) Shutdown() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.Object.instance == x {
		x.closeLocked()
	}
}

// addMethods adds methods that forward calls to the server of x.
func addMethods(methods []server.Method, x *instance) []server.Method {
	for i, m := range x.Methods {
		m.Impl = func(ctx context.Context, call *server.Call) error {
			return x.run(ctx, nil, func(ctx context.Context, s *Server) error { return s.Methods[i].Impl(ctx, call) })
		}
		methods = append(methods, m)
	}
	return methods
}

// runCallback runs a timer, a monitor or a function of Actor.Do like a method, unless the activation is over.
func (a *Activation) runCallback(ctx context.Context, f func(context.Context)) {
	_ = a.Object.run(ctx, a, func(ctx context.Context, _ *Server) error { f(ctx); return nil }) // It has no caller.
}

// run runs a method of the server. If only is not nil, the method is a callback of that activation.
func (o *Object) run(caller context.Context, only *Activation, method func(context.Context, *Server) error) error {
	if err := o.Lease.Confirm(caller); err != nil {
		return err
	}
	ctx := &methodContext{Context: caller, shutdown: o.Backend.Shutdown(), lease: o.Lease}
	defer ctx.finish(vat.ErrReturned)
	a, err := o.begin(ctx, only)
	if err != nil {
		return err
	}
	hasPanicked := true
	defer func() {
		if hasPanicked {
			_ = a.Sync() // The caller gets the text of the panic.
		}
		o.end(hasPanicked)
	}()
	// Opening the server takes time, in which the reference may have been revoked.
	//lint:ignore SA1019 there is no other way to ask
	if err = caller.Err(); err == nil || ref.IsForgotten(caller) {
		err = a.invoke(ctx, method)
	}
	hasPanicked = false
	err = cmp.Or(ctx.awaitDisk(), err)
	if lost := o.Lease.Confirm(caller); lost != nil {
		return lost // The results may be older than what another node has acknowledged.
	}
	return err
}

// begin returns the activation for a method. The caller must call end.
func (o *Object) begin(ctx *methodContext, only *Activation) (*Activation, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.isForgotten {
		return nil, exception.Disconnected("the object was released")
	}
	if o.active != nil && (o.active.broken.Err() != nil || o.active.isRemoved.Load()) {
		o.closeLocked() // Its methods may still run.
	}
	if only == nil {
		o.isUsed, o.usedAt = true, uses.Add(1) // Timers don't keep an object active.
		o.calls.Add(1)
	} else if o.active != only {
		return nil, errDeactivated
	}
	if o.active == nil {
		if err := o.openLocked(ctx); err != nil {
			return nil, err
		}
	}
	ctx.activation = o.active
	o.running++
	o.Lease.Begin()
	return o.active, nil
}

// openLocked opens a server for the method with ctx.
func (o *Object) openLocked(ctx *methodContext) (err error) {
	a := &Activation{Object: o, scope: actors.ScopeOf(ctx.Context)}
	a.broken, a.fail = context.WithCancelCause(context.Background())
	ctx.activation = a
	defer a.scope.Activate(a.runCallback)()
	if err := o.Lease.BeginServer(); err != nil {
		return err
	}
	defer func() {
		if o.active == nil {
			a.end()
			a.scope.End(errDeactivated, nil, shutdownLimit)
			o.Lease.EndServer()
		}
	}()
	recipe, err := o.Backend.ReadRecipe(ctx)
	if err != nil {
		return err
	}
	if a.server, err = o.Kind.Open(ctx, recipe); err != nil {
		return err
	}
	o.active = a
	return nil
}

// end ends a method. After a panic, after Remove, and if the object is forgotten, the server is shut down, unless other methods run.
func (o *Object) end(hasPanicked bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.running--
	o.Lease.End()
	if o.running == 0 && (hasPanicked || o.isForgotten || o.active != nil && o.active.isRemoved.Load()) {
		o.closeLocked()
	}
}

func (o *Object) closeLocked() {
	a := o.active
	if a == nil {
		return
	}
	a.end()
	o.active = nil
	if a.server.Shutdown == nil {
		a.scope.End(errDeactivated, nil, shutdownLimit)
		o.Lease.EndServer()
		return
	}
	a.scope.End(errDeactivated, func() {
		defer o.Lease.EndServer()
		machine.Hook(o.log, nil, a.server.Shutdown)()
	}, shutdownLimit)
}

var errDeactivated = exception.Disconnected("the object was deactivated")

const shutdownLimit = 30 * time.Second // how long a call waits for a persisted object's Shutdown; beyond: the object is reactivated anyway

// Rest shuts the server down if no method has run since the last call of Rest. It reports whether the server is down.
func (o *Object) Rest() bool {
	if !o.mu.TryLock() {
		return false // A server is being opened, which may take long.
	}
	defer o.mu.Unlock()
	isIdle := o.running == 0 && !o.isUsed
	o.isUsed = false
	if isIdle {
		o.closeLocked()
	}
	return isIdle
}

// Forget makes an object without running methods refuse calls, and ends its actor. It returns false if a method runs, or if the object has a server and
// mayClose is false.
func (o *Object) Forget(mayClose bool) bool {
	if !o.mu.TryLock() {
		return false // A server is being opened or shut down, which may take long.
	}
	defer o.mu.Unlock()
	if o.running > 0 || o.active != nil && !mayClose {
		return false
	}
	o.closeLocked()
	o.isForgotten = true
	o.Client.Release()
	return true
}

// Close ends the actor. Its server shuts down once all waiting calls have run, even if somebody holds a reference from vat.Self.
func (o *Object) Close() {
	o.InTurn(func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		if o.isForgotten = true; o.running == 0 {
			o.closeLocked()
		}
	})
	o.Client.Release()
}

// InTurn runs f after the calls that wait for the object. It reports false if the object has no actor, or has ended.
func (o *Object) InTurn(f func()) bool { return o.host != nil && o.host.InTurn(f) }

// A Kind is what all objects of a kind have in common.
type Kind struct {
	Name    string
	Methods []server.Method
	Open    func(ctx context.Context, recipe []byte) (*Server, error) // makes the server of an object; its last methods are those of WithWake
	Recipes any                                                       // converts recipes for the program: see saved.Kind
	Blank   func() ([]byte, error)                                    // returns a zero recipe

	RecipeType  string             // the name of the Go type, for commands
	CheckRecipe func([]byte) error // reports whether a recipe can be decoded
}

// A Server implements the methods of an object.
type Server struct {
	Methods  []server.Method // in the order of Object.Methods
	Shutdown func()          // may be nil
}

// A reminderBackend is the Backend of an object by key.
type reminderBackend interface {
	// BeginReminder reports whether a reminder is still set, now that its call has reached the server.
	BeginReminder(ctx context.Context, name string) (bool, error)
}

// WithWake adds the methods by which the host of an object by key wakes it.
func WithWake(methods []server.Method, handle func(ctx context.Context, reminder string) error) []server.Method {
	wake := func(ctx context.Context, reminder string) error {
		if isSet, err := Of(ctx).Object.Backend.(reminderBackend).BeginReminder(ctx, reminder); !isSet {
			return err
		}
		return handle(ctx, reminder)
	}
	m := server.Method{Method: storeapi.WakeMethod, Impl: func(ctx context.Context, call *server.Call) error {
		name, err := call.Args().Ptr(0)
		if err != nil {
			return err
		}
		return wake(ctx, string(name.Data()))
	}}
	if ref.IsOwn(methods) { // code of vatgen
		m = ref.Handle(&storeapi.WakeMethod, func(ctx context.Context, call *ref.Incoming) error {
			return wake(ctx, string(call.Params().BorrowData(0)))
		})
	}
	return slices.Concat(methods, []server.Method{m, {Method: storeapi.ReminderMethod, Impl: m.Impl}})
}

// kindName matches names that fit the name of an actor.
var kindName = regexp.MustCompile(`^[A-Za-z0-9._-]{1,40}$`)

// AddKind adds a kind to those of a program, by its name.
func AddKind[K any](kinds map[string]K, name string, k K) error {
	if !kindName.MatchString(name) {
		return fmt.Errorf("saved: the kind %.50q: want a name of 1 to 40 letters, digits, dots, hyphens or underscores", name)
	}
	if _, isThere := kinds[name]; isThere {
		return fmt.Errorf("saved: the kind %q was given twice", name)
	}
	kinds[name] = k
	return nil
}
